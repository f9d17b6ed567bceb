// SPDX-License-Identifier: Apache-2.0
#include "client/inode/spare_pool.h"

#include <utility>

#include "common/wire/bounds.h"

namespace lumeofs::client {
namespace {

// The leader normally keeps a spare for a minute. Using a freed one costs only a second write.
constexpr Nanos kSpareLife = 55 * kSecond;
constexpr size_t kSparesLow = 2;

}  // namespace

ChunkPtr SparePool::take(Nanos now, uint64_t session) {
    in_series_ = taken_at_ && now - *taken_at_ < kSpareLife;
    taken_at_ = now;
    while (!spares_.empty()) {
        Spare spare = std::move(spares_.front());
        spares_.pop_front();
        if (now - spare.asked_at < kSpareLife && spare.chunk->grant.session == session)
            return std::move(spare.chunk);
    }
    return nullptr;
}

uint32_t SparePool::ask() {
    const bool expires = !spares_.empty() && *taken_at_ - spares_.back().asked_at > kSpareLife / 2;
    if (!in_series_ || asking_since_ || (spares_.size() > kSparesLow && !expires)) return 0;
    asking_since_ = taken_at_;
    return kMaxSparesPerAllocate;
}

void SparePool::add(const Layout::Grants& grants) {
    const Nanos asked_at = std::exchange(asking_since_, {}).value_or(0);
    for (const auto& grant : grants) {
        if (grant->write_limit == kChunkSize)
            spares_.push_back({std::make_shared<ChunkRef>(ChunkRef{*grant, {}}), asked_at});
    }
}

}  // namespace lumeofs::client

// SPDX-License-Identifier: Apache-2.0
#include "client/base/metadata_budget.h"

#include <algorithm>
#include <utility>

#include "common/base/assert.h"

namespace lumeofs::client {
namespace {

// Bounds the time for which one round of eviction blocks the loop.
constexpr uint64_t kEvictionStepMax = uint64_t{1} << 20;

}  // namespace

MetadataBudget::Account::Account(MetadataBudget& budget, Evict evict)
    : budget_(budget), evict_(std::move(evict)) {
    budget_.accounts_.push_back(this);
}

MetadataBudget::Account::~Account() {
    budget_.bytes_ -= bytes_;
    std::erase(budget_.accounts_, this);
}

void MetadataBudget::Account::set(uint64_t bytes) {
    const uint64_t before = std::exchange(bytes_, bytes);
    budget_.bytes_ = budget_.bytes_ - before + bytes;
    if (bytes > before && budget_.bytes_ > budget_.limit_) budget_.evict_soon();
}

void MetadataBudget::Account::remove(uint64_t bytes) {
    LFS_ASSERT(bytes <= bytes_);
    set(bytes_ - bytes);
}

void MetadataBudget::evict_soon() {
    if (!std::exchange(eviction_due_, true)) timer_.start(0, [this] { evict(); });
}

void MetadataBudget::evict() {
    const uint64_t step = std::clamp<uint64_t>(limit_ / 16, 1, kEvictionStepMax);
    std::vector<Account*> candidates = accounts_;
    while (bytes_ + step > limit_ && !candidates.empty()) {
        const auto largest = std::ranges::max_element(candidates, {}, &Account::bytes);
        const Account& account = **largest;
        const uint64_t before = account.bytes_;
        if (before > 0) account.evict_(step);
        if (account.bytes_ < before) {
            evicted_bytes_ += before - account.bytes_;
        } else {
            candidates.erase(largest);
        }
    }
    eviction_due_ = false;
}

}  // namespace lumeofs::client

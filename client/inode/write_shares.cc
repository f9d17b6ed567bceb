// SPDX-License-Identifier: Apache-2.0
#include "client/inode/write_shares.h"

#include <algorithm>
#include <utility>

namespace lumeofs::client {

void WriteShares::charge(const void* file, uint32_t user, uint64_t bytes) {
    const Charge before = std::exchange(files_[file], {user, bytes});
    held_.add(user, bytes);
    held_.remove(before.user, before.bytes);
    if (bytes == 0) files_.erase(file);
}

bool WriteShares::ask(uint32_t user, uint64_t free_bytes, Nanos now) {
    if (std::exchange(last_user_, user) != user) shared_until_ = last_active_until_;
    last_active_until_ = now + kActiveTime;
    return admits(user, free_bytes, now);
}

bool WriteShares::admits(uint32_t user, uint64_t free_bytes, Nanos now) const {
    return now < shared_until_ ? held_.of(user) < kHeldPerFree * free_bytes : free_bytes > 0;
}

Task WriteShares::take_next(uint64_t free_bytes, Nanos now) {
    const auto next = std::ranges::min_element(
        waiting_, {}, [this](const auto& queue) { return held_.of(queue.first); });
    if (next == waiting_.end() || !admits(next->first, free_bytes, now)) return {};
    Task write = std::move(next->second.front());
    next->second.pop_front();
    if (next->second.empty()) waiting_.erase(next);
    return write;
}

}  // namespace lumeofs::client

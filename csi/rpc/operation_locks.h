// SPDX-License-Identifier: Apache-2.0
// OperationLocks: one operation at a time for each volume or snapshot. A second one is refused,
// at most after a short wait, so that retries do not pile up behind a stalled call. Thread-safe.
#pragma once

#include <condition_variable>
#include <memory>
#include <mutex>
#include <set>
#include <string>

#include "common/base/limits.h"
#include "common/base/result.h"

namespace lumeofs::csi {

class OperationLocks {
public:
    using Held = std::shared_ptr<void>;  // unlocks with its last copy

    Result<Held> try_lock(const std::string& id, Nanos patience = 0) {
        std::unique_lock lock(mutex_);
        const auto is_free = [&] { return !locked_.contains(id); };
        if (!unlocked_.wait_for(lock, std::chrono::nanoseconds(patience), is_free))
            return Status(Errc::busy, "another operation on " + id + " is in progress");
        locked_.insert(id);
        return Held(this, [id](OperationLocks* locks) {
            const std::lock_guard unlocking(locks->mutex_);
            locks->locked_.erase(id);
            locks->unlocked_.notify_all();
        });
    }

private:
    std::mutex mutex_;
    std::condition_variable unlocked_;
    std::set<std::string> locked_;
};

}  // namespace lumeofs::csi

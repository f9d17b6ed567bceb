// SPDX-License-Identifier: Apache-2.0
// WriteShares: divides the write buffer among the users of a mount, and keeps the writes that wait
// for room in it.
//
// A sole writer may fill the buffer. While several users write, each may hold only a multiple of
// what is still free (a dynamic threshold, as in switches with shared memory). Streams then settle
// at equal shares, and leave room for the user who writes little.
// Pure; guarded by its owner.
#pragma once

#include <cstdint>
#include <deque>
#include <map>

#include "client/base/user_bytes.h"
#include "common/env/loop.h"

namespace lumeofs::client {

class WriteShares {
public:
    static constexpr uint64_t kHeldPerFree = 8;
    static constexpr Nanos kActiveTime = 5 * kSecond;  // of a user, after a write

    // The file's buffer has this size now, and all of it counts for `user`.
    void charge(const void* file, uint32_t user, uint64_t bytes);
    // The user wants to write. False: the write must wait.
    bool ask(uint32_t user, uint64_t free_bytes, Nanos now);

    void wait(uint32_t user, Task write) { waiting_[user].push_back(std::move(write)); }
    bool has_waiters() const { return !waiting_.empty(); }
    // The oldest write of the waiting user who holds least, if that may go on; else empty.
    Task take_next(uint64_t free_bytes, Nanos now);

private:
    struct Charge {
        uint32_t user = 0;
        uint64_t bytes = 0;
    };
    bool admits(uint32_t user, uint64_t free_bytes, Nanos now) const;

    std::map<const void*, Charge> files_;  // that have any; never iterated
    UserBytes held_;
    std::map<uint32_t, std::deque<Task>> waiting_;  // no queue is empty
    uint32_t last_user_ = 0;
    Nanos last_active_until_ = 0;
    Nanos shared_until_ = 0;  // another user than the last one is active
};

}  // namespace lumeofs::client

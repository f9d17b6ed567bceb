// SPDX-License-Identifier: Apache-2.0
// A program's lock on a file, and when two of them conflict: the same at a client and at the
// leader. Pure.
#pragma once

#include <cstdint>

#include "common/base/ids.h"
#include "common/base/limits.h"

namespace lumeofs {

// Both go over the wire by their numbers.
enum class LockType : uint8_t { none = 0, read = 1, write = 2 };
enum class LockWish : uint8_t {
    once = 0,          // or Errc::again
    test = 1,          // the same, and nothing is taken
    wait = 2,          // or Errc::deadlk
    wait_blindly = 3,  // its owner is an open file, which another thread may unlock
};
inline bool waits(LockWish wish) { return wish >= LockWish::wait; }

// The kernel tells of the last close of a file after close(2) has returned, but within this time.
inline constexpr Nanos kLastCloseLate = 100 * kMillisecond;

struct Lock {
    static constexpr uint64_t kEnd = INT64_MAX;

    uint64_t owner = 0;  // as the kernel names it: a process, or an open file
    LockType type = LockType::none;
    uint64_t from = 0, to = kEnd;  // both are locked
    bool flock = false;            // those of flock(2) and of fcntl(2) do not meet
    int32_t pid = 0;
    int64_t since_ns = 0;    // for people
    uint64_t handle = 0;     // at the client: it was taken through this one, and goes with it
    SessionId session = {};  // at the leader

    bool same_owner(const Lock& other) const {
        return owner == other.owner && session == other.session && flock == other.flock;
    }
    bool overlaps(const Lock& other) const { return from <= other.to && other.from <= to; }
    bool conflicts(const Lock& other) const {
        return flock == other.flock && overlaps(other) && !same_owner(other) &&
               (type == LockType::write || other.type == LockType::write);
    }
};

}  // namespace lumeofs

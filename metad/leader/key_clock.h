// SPDX-License-Identifier: Apache-2.0
// KeyClock: the time by which keys expire. An expiry costs mounts their unsynced changes, so a
// forward step of the wall clock counts only once it has lasted for an hour.
// single-thread: the metad loop.
#pragma once

#include <optional>

#include "common/env/loop.h"

namespace lumeofs::metad {

class KeyClock {
public:
    Nanos now(const Loop& loop) { return at(loop.now(), loop.wall_now()); }
    Nanos at(Nanos local, Nanos wall) {
        const Nanos offset = wall - local;
        if (!offset_ || offset - *offset_ <= kMinute || local - agreed_at_ >= kHour) {
            offset_ = offset;
            agreed_at_ = local;
        }
        return local + *offset_;
    }

private:
    std::optional<Nanos> offset_;  // from the monotonic clock
    Nanos agreed_at_ = 0;          // with the wall clock
};

}  // namespace lumeofs::metad

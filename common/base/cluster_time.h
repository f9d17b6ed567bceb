// SPDX-License-Identifier: Apache-2.0
// The time that stands in attributes: the leader's wall clock, rising from command
// to command [35 clocks].
//
// A clock that was wrong by years must not stamp everything after it: when a later one says
// that the last time is more than kClockErrorMax ahead, that time is not followed any more, and
// times begin anew from the later clock. A smaller lead is slewed away: time runs 1/16 slow until
// the clock has caught up, so that changes still get distinct times. A clock from before this
// program was written has not been set yet: it never takes times back. Pure.
#pragma once

#include <algorithm>

#include "common/base/limits.h"

namespace lumeofs {

inline constexpr Nanos kClockErrorMax = 3'600 * kSecond;
inline constexpr Nanos kEarliestClock = Nanos{1'700'000'000} * kSecond;  // November 2023
inline constexpr Nanos kLatestTime = INT64_MAX / 2;  // in 2116: no sum of times overflows

inline constexpr Nanos kSlewDivisor = 16;

// The part of a `lead` over the wall clock that is given up during `elapsed`.
constexpr Nanos slewed(Nanos lead, Nanos elapsed) { return std::min(lead, elapsed / kSlewDivisor); }

// The time of a command after one at `last`, when a clock shows `clock`.
constexpr Nanos next_time(Nanos last, Nanos clock) {
    clock = std::clamp(clock, Nanos{0}, kLatestTime);
    const bool last_was_wrong = last - clock > kClockErrorMax && clock >= kEarliestClock;
    return last_was_wrong ? clock : std::max(clock, last + 1);
}

}  // namespace lumeofs

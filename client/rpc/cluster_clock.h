// SPDX-License-Identifier: Apache-2.0
// A mount's estimate of cluster time (common/base/cluster_time.h), from the leader's replies.
//
// It slews as the leader does, because the leader would cut an mtime that is ahead of its own
// time. Each `local` is a reading of the mount's monotonic clock. Pure.
#pragma once

#include <algorithm>

#include "common/base/cluster_time.h"

namespace lumeofs::client {

class ClusterClock {
public:
    Nanos now(Nanos local) const { return local + offset_ - slewed(lead_, local - followed_at_); }

    // Until a leader answers.
    void guess(Nanos local, Nanos wall) { offset_ = wall - local; }

    // Later readings are not before `time`, unless that is from a clock that was far off.
    void observe(Nanos local, Nanos time) {
        const Nanos behind = time - now(local);
        if (is_known_ && behind > 0 && behind <= kClockErrorMax) offset_ += behind;
    }

    // `lead`: of the leader's `time` over its wall clock.
    void follow(Nanos local, Nanos time, Nanos lead) {
        // A delayed reply shows an old time, so the estimate falls only in small steps.
        Nanos ahead = std::max<Nanos>(now(local) - time - kStepDown, 0);
        if (!is_known_ || ahead >= kClockErrorMax) ahead = 0;
        // Two such replies in a row: a new leader has continued from an earlier time.
        const Nanos lasting = std::min(ahead, was_ahead_);
        lead_ = std::clamp<Nanos>(lead, 0, kLatestTime) + (lasting > kSecond ? lasting : 0);
        offset_ = time + ahead - local;
        followed_at_ = local;
        was_ahead_ = ahead;
        is_known_ = true;
    }

private:
    static constexpr Nanos kStepDown = 100 * kMicrosecond;

    Nanos offset_ = 0;
    Nanos lead_ = 0;  // to be slewed away, from `followed_at_` on
    Nanos followed_at_ = 0;
    Nanos was_ahead_ = 0;  // of the last reply
    bool is_known_ = false;
};

}  // namespace lumeofs::client

// SPDX-License-Identifier: Apache-2.0
// Tells repeated stalls from a single pause. Stalled time accumulates, and drains at an eighth of
// real time. Hardware is slow from kSlowAt until the total has drained. Pure; guarded by its owner.
#pragma once

#include <algorithm>

#include "common/base/limits.h"

namespace lumeofs {

class StallMeter {
public:
    static constexpr Nanos kSlowAt = 8 * kSecond;

    void add(Nanos stall, Nanos now) {
        slow_ = is_slow(now);
        total_ = std::min(remaining(now) + std::min(stall, kOneStallMax), 2 * kSlowAt);
        updated_ = now;
        slow_ = slow_ || total_ >= kSlowAt;
    }
    bool is_slow(Nanos now) const { return slow_ && remaining(now) > 0; }

private:
    static constexpr Nanos kOneStallMax = 2 * kSecond;

    Nanos remaining(Nanos now) const { return std::max<Nanos>(total_ - (now - updated_) / 8, 0); }

    Nanos total_ = 0;
    Nanos updated_ = 0;
    bool slow_ = false;
};

}  // namespace lumeofs

// SPDX-License-Identifier: Apache-2.0
// ReadDepth: how many reads one disk gets at a time.
//
// Each step of a commit waits in the device behind the running reads, so the depth rises only while
// they stay short. A seeking hard disk keeps the minimum; flash and cloud volumes get more. Pure.
#pragma once

#include <algorithm>

#include "common/base/limits.h"

namespace lumeofs {

class ReadDepth {
public:
    static constexpr size_t kMin = 4, kMax = 32;
    static constexpr Nanos kShortRead = 3 * kMillisecond;

    size_t value() const { return depth_; }
    void note_read(Nanos took, bool others_wait) {
        if (took > kShortRead) {
            depth_ = std::max(kMin, depth_ * 3 / 4);
            short_reads_ = 0;
        } else if (others_wait && ++short_reads_ >= depth_) {
            depth_ = std::min(kMax, depth_ + 1);
            short_reads_ = 0;
        }
    }

private:
    size_t depth_ = kMin;
    size_t short_reads_ = 0;  // since the last change
};

}  // namespace lumeofs

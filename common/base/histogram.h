// SPDX-License-Identifier: Apache-2.0
// Histogram: how long things took, in buckets that double from 100 us on. Plain integers: to count
// costs a few instructions, so the counters always run.
// Plain values; thread-compatible.
#pragma once

#include <array>
#include <cstdint>

#include "common/base/limits.h"

namespace lumeofs {

struct Histogram {
    static constexpr size_t kBounds = 18;  // one more bucket takes the rest
    static constexpr Nanos bound(size_t bucket) { return (100 * kMicrosecond) << bucket; }

    void add(Nanos time);
    void add(const Histogram& other);
    // A time that `share` (0 to 1) of them did not exceed. An estimate within its bucket.
    Nanos quantile(double share) const;

    std::array<uint64_t, kBounds + 1> buckets = {};
    uint64_t count = 0;
    Nanos sum = 0;
    Nanos max = 0;
};

// A histogram since the start, and one of the last half minute to a minute.
class Timings {
public:
    static constexpr Nanos kWindow = 60 * kSecond;

    void add(Nanos time, Nanos now);
    const Histogram& ever() const { return ever_; }
    Histogram lately(Nanos now) const;

private:
    Histogram ever_, newer_, older_;
    int64_t half_ = 0;  // the number of the half minute that newer_ counts
};

}  // namespace lumeofs

// SPDX-License-Identifier: Apache-2.0
#include "common/base/histogram.h"

#include <algorithm>
#include <bit>

namespace lumeofs {

void Histogram::add(Nanos time) {
    const auto steps = static_cast<uint64_t>(std::max<Nanos>(time - 1, 0) / bound(0));
    ++buckets[std::min(static_cast<size_t>(std::bit_width(steps)), kBounds)];
    ++count;
    sum += time;
    max = std::max(max, time);
}

void Histogram::add(const Histogram& other) {
    for (size_t i = 0; i < buckets.size(); ++i) buckets[i] += other.buckets[i];
    count += other.count;
    sum += other.sum;
    max = std::max(max, other.max);
}

Nanos Histogram::quantile(double share) const {
    double rank = share * static_cast<double>(count);
    for (size_t i = 0; i < kBounds; ++i) {
        const auto here = static_cast<double>(buckets[i]);
        if (here > 0 && rank <= here) {
            const Nanos low = i == 0 ? 0 : bound(i - 1);
            const auto width = static_cast<double>(std::min(bound(i), max) - low);
            return low + static_cast<Nanos>(width * rank / here);
        }
        rank -= here;
    }
    return max;
}

void Timings::add(Nanos time, Nanos now) {
    const int64_t half = now / (kWindow / 2);
    if (half != half_) {
        older_ = half == half_ + 1 ? newer_ : Histogram();
        newer_ = {};
        half_ = half;
    }
    newer_.add(time);
    ever_.add(time);
}

Histogram Timings::lately(Nanos now) const {
    const int64_t age = now / (kWindow / 2) - half_;
    Histogram result;
    if (age <= 1) result.add(newer_);
    if (age == 0) result.add(older_);
    return result;
}

}  // namespace lumeofs

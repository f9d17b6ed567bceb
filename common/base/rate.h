// SPDX-License-Identifier: Apache-2.0
// Rate: how much happens in a second, as the mean of the last ten.
// Plain value; thread-compatible.
#pragma once

#include <algorithm>
#include <array>

#include "common/base/limits.h"

namespace lumeofs {

class Rate {
public:
    void add(uint64_t amount, Nanos now) {
        const int64_t second = now / kSecond;
        if (second - last_ >= kSeconds) first_ = second;
        for (int64_t s = std::max(last_, second - kSeconds) + 1; s <= second; ++s)
            slots_[at(s)] = 0;
        last_ = second;
        slots_[at(second)] += amount;
    }
    double per_second(Nanos now) const {
        const int64_t from = std::max(first_, now / kSecond - kSeconds + 1);
        uint64_t sum = 0;
        for (int64_t s = from; s <= last_; ++s) sum += slots_[at(s)];
        const Nanos time = std::max(now - from * kSecond, kSecond);
        return static_cast<double>(sum) * kSecond / static_cast<double>(time);
    }

private:
    static constexpr int64_t kSeconds = 10;
    static size_t at(int64_t second) { return static_cast<size_t>((second + kSeconds) % kSeconds); }

    std::array<uint64_t, kSeconds> slots_ = {};
    int64_t first_ = 0;         // the second in which it began, after a rest
    int64_t last_ = -kSeconds;  // the second of the last add()
};

}  // namespace lumeofs

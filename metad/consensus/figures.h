// SPDX-License-Identifier: Apache-2.0
// What consensus counts for people: elections, and the sizes and times of its writes.
// Plain values; thread-compatible.
#pragma once

#include <algorithm>
#include <bit>
#include <deque>

#include "common/base/histogram.h"
#include "common/base/ids.h"

namespace lumeofs {

struct WriteFigures {
    using Buckets = std::array<uint64_t, 16>;

    void add(uint64_t bytes, Nanos took, Nanos now) {
        const auto doublings = [](uint64_t value) {
            return static_cast<size_t>(std::bit_width(value / 1024));
        };
        times.add(took, now);
        ++sizes[bytes < 100 ? 0 : std::min(1 + doublings(bytes), sizes.size() - 1)];
        ++latencies[std::min(doublings(static_cast<uint64_t>(took / kMicrosecond)),
                             latencies.size() - 1)];
    }

    Timings times;
    Buckets sizes = {};      // below 100 B, 1 KiB, 2 KiB, 4 KiB …
    Buckets latencies = {};  // below 1.024 ms, 2.048 ms …
};

struct ConsensusFigures {
    static constexpr size_t kSilencesKept = 3;

    WriteFigures syncs;    // of the log
    WriteFigures commits;  // from a proposal to its answer
    uint64_t elections = 0;
    NodeId leader;  // the last that was known, and its term
    Term term;
    std::deque<Nanos> silences;  // when leaders were replaced that had fallen silent
};

}  // namespace lumeofs

// SPDX-License-Identifier: Apache-2.0
// Holdings: what a chunkd holds in a range of chunk ids, as a number and a sum over the ids in
// ascending order. metad makes the same of what should be there: only where the two differ do the
// ids themselves travel. Pure.
#pragma once

#include <cstdint>

#include "common/base/ids.h"

namespace lumeofs::wire {

// So many copies have a sum: the chunkd ends the range there, wherever their ids are.
inline constexpr uint32_t kCopiesPerSum = 4096;

struct Holdings {
    uint32_t count = 0;
    uint64_t sum = 0;

    void add(ChunkId chunk) {
        ++count;
        sum = (sum ^ chunk.value) * 0x9E3779B97F4A7C15ULL;
        sum ^= sum >> 32;
    }
    bool operator==(const Holdings&) const = default;
};

// The metads store a RangeDigest for each chunkd and range of IDs, so the
// size of a range and the hash are part of the format. Range n has the IDs in
// (n * kIdsPerRange, (n + 1) * kIdsPerRange].
inline constexpr uint64_t kIdsPerRange = 65'536;

constexpr uint64_t range_of(ChunkId chunk) { return (chunk.value - 1) / kIdsPerRange; }
constexpr ChunkId end_of_range(ChunkId chunk) {
    return ChunkId{(range_of(chunk) + 1) * kIdsPerRange};
}

// Independent of the order, so that IDs can be added and removed, and ranges combined.
struct RangeDigest {
    uint32_t count = 0;
    uint64_t sum = 0;  // the exclusive or of the hashes

    static constexpr uint64_t hash(uint64_t value) {
        for (int round = 0; round < 3; ++round) {
            value *= 0x9E3779B97F4A7C15ULL;
            value ^= value >> 32;
        }
        return value;
    }
    void add(ChunkId chunk) {
        ++count;
        sum ^= hash(chunk.value);
    }
    bool operator==(const RangeDigest&) const = default;
};

}  // namespace lumeofs::wire

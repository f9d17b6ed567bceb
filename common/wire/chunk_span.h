// SPDX-License-Identifier: Apache-2.0
// ChunkSpan: the chunks of a file that a lease covers. The default is the whole file.
// A value; thread-compatible.
#pragma once

#include <algorithm>
#include <cstdint>

#include "common/base/limits.h"

namespace lumeofs {

struct ChunkSpan {
    static constexpr uint32_t kEnd = UINT32_MAX;

    uint32_t first = 0;
    uint32_t last = kEnd;  // inclusive

    static uint32_t index_of(uint64_t offset) {
        return static_cast<uint32_t>(std::min<uint64_t>(offset / kChunkSize, kEnd));
    }
    // Requires: length > 0.
    static ChunkSpan of_bytes(uint64_t offset, uint64_t length) {
        return {index_of(offset), index_of(offset + length - 1)};
    }
    template <typename Message>
    static ChunkSpan of(const Message& message) {
        return {std::min(message.first_chunk, message.last_chunk), message.last_chunk};
    }
    template <typename Message>
    void put(Message* message) const {
        message->first_chunk = first;
        message->last_chunk = last;
    }

    bool operator==(const ChunkSpan&) const = default;
    bool has_end() const { return last == kEnd; }
    bool whole() const { return first == 0 && has_end(); }
    uint64_t end_offset() const { return (uint64_t{last} + 1) * kChunkSize; }
    bool contains(ChunkSpan other) const { return first <= other.first && other.last <= last; }
    bool overlaps(ChunkSpan other) const { return first <= other.last && other.first <= last; }
    ChunkSpan hull(ChunkSpan other) const {
        return {std::min(first, other.first), std::max(last, other.last)};
    }
};

}  // namespace lumeofs

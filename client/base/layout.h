// SPDX-License-Identifier: Apache-2.0
// Where the bytes of a file are: chunk 0, 1, 2 … of 64 MiB, each cut in checksum pieces at
// multiples of 4 KiB of the chunk offset. Decisions only, no state. Pure; thread-safe.
#pragma once

#include <cstdint>
#include <vector>

#include "common/base/assert.h"
#include "common/base/bytes.h"
#include "common/base/limits.h"

namespace lumeofs::client {

// A part of a file that lies in one chunk.
struct Span {
    uint32_t index = 0;   // of the chunk
    uint64_t offset = 0;  // in the chunk
    uint64_t length = 0;
    uint64_t file_offset() const { return uint64_t{index} * kChunkSize + offset; }
};

// Of both: nothing is beyond kFileSizeLimit.
inline uint32_t chunk_index(uint64_t file_offset) {
    LFS_ASSERT(file_offset <= kFileSizeLimit);
    return static_cast<uint32_t>(file_offset / kChunkSize);
}
// The number of chunks that a file of this size may have.
inline uint32_t chunk_count(uint64_t size) {
    LFS_ASSERT(size <= kFileSizeLimit);
    return static_cast<uint32_t>((size + kChunkSize - 1) / kChunkSize);
}

// [offset, offset+length) of a file in spans of at most `piece_max` bytes, none across two chunks.
std::vector<Span> split_spans(uint64_t offset, uint64_t length, uint64_t piece_max);

}  // namespace lumeofs::client

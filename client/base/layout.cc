// SPDX-License-Identifier: Apache-2.0
#include "client/base/layout.h"

#include <algorithm>

#include "common/base/assert.h"

namespace lumeofs::client {

std::vector<Span> split_spans(uint64_t offset, uint64_t length, uint64_t piece_max) {
    LFS_ASSERT(piece_max > 0);
    std::vector<Span> spans;
    while (length > 0) {
        const uint64_t in_chunk = offset % kChunkSize;
        const uint64_t take = std::min({length, piece_max, kChunkSize - in_chunk});
        spans.push_back({chunk_index(offset), in_chunk, take});
        offset += take;
        length -= take;
    }
    return spans;
}

}  // namespace lumeofs::client

// SPDX-License-Identifier: Apache-2.0
#include "chunkd/replication/base/slices.h"

#include <algorithm>

#include "common/base/checksum.h"
#include "common/base/limits.h"

namespace lumeofs::replication {

std::vector<uint64_t> slice_checksums(const store::BlockData& blocks,
                                      uint64_t offset,
                                      uint64_t length,
                                      Buffer* out) {
    const uint64_t start = offset - blocks.first_block * kBlockSize;
    *out = blocks.data.slice(static_cast<size_t>(start), static_cast<size_t>(length));
    std::vector<uint64_t> sums;
    uint64_t at = offset;
    const uint64_t end = offset + length;
    while (at < end) {
        const uint64_t block = at / kBlockSize;
        const uint64_t piece_end = std::min(end, (block + 1) * kBlockSize);
        if (piece_end - at == kBlockSize) {
            sums.push_back(blocks.plain[static_cast<size_t>(block - blocks.first_block)]);
        } else {
            const View part = out->view().subspan(static_cast<size_t>(at - offset),
                                                  static_cast<size_t>(piece_end - at));
            sums.push_back(checksum(part));
        }
        at = piece_end;
    }
    return sums;
}

}  // namespace lumeofs::replication

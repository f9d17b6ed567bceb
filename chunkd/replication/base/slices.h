// SPDX-License-Identifier: Apache-2.0
// Blocks of the store as they travel: in pieces, see common/wire/pieces.h. Pure.
#pragma once

#include <cstdint>
#include <vector>

#include "chunkd/store/types.h"

namespace lumeofs::replication {

// Slices whole blocks as read to [offset, offset + length) and gives the checksums of its pieces.
std::vector<uint64_t> slice_checksums(const store::BlockData& blocks,
                                      uint64_t offset,
                                      uint64_t length,
                                      Buffer* out);

}  // namespace lumeofs::replication

// SPDX-License-Identifier: Apache-2.0
// The units that a change replaces only in part. If the chunk shares one of them, it needs its own
// copy first (admission.h). single-thread: the chunkd loop.
#pragma once

#include <vector>

#include "chunkd/store/chunk.h"

namespace lumeofs::store {

std::vector<uint32_t> units_changed_in_part(const WriteRecord& record);
// Those that the copy does not fill with data. Blocks that were written after `as_of` stay.
std::vector<uint32_t> units_changed_in_part(const Chunk& chunk,
                                            const BlockData& blocks,
                                            const WriteName& as_of);

}  // namespace lumeofs::store

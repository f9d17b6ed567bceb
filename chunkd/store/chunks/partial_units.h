// SPDX-License-Identifier: Apache-2.0
// The units that a change replaces only in part. If the chunk shares one of them, it needs its own
// copy first (admission.h). single-thread: the chunkd loop.
#pragma once

#include <vector>

#include "chunkd/store/chunks/blocks.h"
#include "chunkd/store/chunks/chunk.h"
#include "chunkd/store/files/home.h"

namespace lumeofs::store {

std::vector<uint32_t> units_changed_in_part(const WriteRecord& record);
// Those that the copy does not fill with data. Blocks that were written after `as_of` stay.
std::vector<uint32_t> units_changed_in_part(const Chunk& chunk,
                                            const BlockData& blocks,
                                            const WriteName& as_of);

// Extends a repair over the shared units at its ends, with the chunk's own blocks if they verify.
// The other owners need the same repair, and can share only a unit that was replaced whole.
BlockData with_whole_units(const BlockData& repair,
                           const Chunk& chunk,
                           Blocks& blocks,
                           const Home& home);

}  // namespace lumeofs::store

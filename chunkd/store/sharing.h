// SPDX-License-Identifier: Apache-2.0
// Queries about families: a chunk and all copies that descend from it by copy-on-write. Chunks of a
// family that are on the same disk share their equal units (docs/design/LAYOUTS.md). None of these
// calls reads the disk. single-thread: the chunkd loop.
#pragma once

#include <vector>

#include "chunkd/store/chunk_store.h"

namespace lumeofs::store {

struct Sharing {
    // For WriteRecord::origin of a new chunk: a relative on any disk, or 0.
    static ChunkId any_relative(const ChunkStore& store, ChunkId chunk, const Lineage& lineage);
    // The closest ones on the chunk's own disk.
    static std::vector<ChunkListing> relatives(const ChunkStore& store, ChunkId chunk);
    // Where units [first, first + count) are: chunks share a unit if the numbers are equal. A
    // number is 0 if the unit has a hole or a logged change, or its table is not in memory.
    static std::vector<uint64_t> locations(const ChunkStore& store,
                                           ChunkId chunk,
                                           uint32_t first,
                                           uint32_t count);
};

}  // namespace lumeofs::store

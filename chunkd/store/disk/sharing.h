// SPDX-License-Identifier: Apache-2.0
// Queries about families: a chunk and all copies that descend from it by copy-on-write. Chunks of a
// family that are on the same disk share their equal units (docs/design/LAYOUTS.md). None of these
// calls reads the disk. single-thread: the chunkd loop.
#pragma once

#include <vector>

#include "chunkd/store/chunk_store.h"

namespace lumeofs::store {

struct ChunkKey;

struct Sharing {
    // For WriteRecord::origin of a new chunk: a relative on any disk, or 0.
    static ChunkId any_relative(const ChunkStore& store, ChunkId chunk, const Lineage& lineage);
    // The closest ones of its family on the chunk's own disk.
    static std::vector<ChunkListing> relatives(const ChunkStore& store, ChunkId chunk);
    // Where units [first, first + count) are: chunks share a unit if the numbers are equal. A
    // number is 0 if the unit has a hole or a logged change, or its table is not in memory.
    static std::vector<uint64_t> locations(const ChunkStore& store,
                                           ChunkId chunk,
                                           uint32_t first,
                                           uint32_t count);
    // The fraction of its space that the chunk accounts for, if each unit is divided among its live
    // owners. `owners` of them count as this chunk. Its tables must be in memory.
    static double share(const ChunkStore& store, ChunkId chunk, uint32_t owners = 1);
    // The units that it has, as far as its tables are in memory.
    static std::vector<uint32_t> units(Disk& disk, const ChunkKey& key);

    // Copies made under cluster format 1 share units but record no family. The source of a repair
    // therefore names a group, which it derives from the units of chunks that it has sent before. A
    // group is only a hint: the target compares the bytes.
    static ChunkId group(ChunkStore& store, ChunkId chunk);  // 0: it shares nothing
    static ChunkId group(Disk& disk, const ChunkKey& key);
    static ChunkId any_in_group(const ChunkStore& store, ChunkId group);
    static void join_group(ChunkStore& store, ChunkId chunk, ChunkId group);
};

}  // namespace lumeofs::store

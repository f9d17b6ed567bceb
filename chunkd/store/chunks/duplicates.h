// SPDX-License-Identifier: Apache-2.0
// Finds units on one disk that a chunk can share instead of writing them. It looks only at tables
// that are in memory (prefetch.h), and lives within one task. single-thread: the chunkd loop.
#pragma once

#include <vector>

#include "chunkd/store/chunks/chunk_table.h"
#include "chunkd/store/files/home.h"

namespace lumeofs::store {

// The unit is at home, no replay will write to it, and it can take another owner.
bool is_shareable(const Chunk& owner, uint32_t chunk_unit, const Home& home);
// Compares the unit's checksums with `sums`, which are plain unless `salted`.
bool has_sums(const Chunk& owner, uint32_t chunk_unit, const uint64_t* sums, bool salted);

class Duplicates {
public:
    Duplicates(ChunkTable& chunks,
               const Home& home,
               const Chunk& chunk,
               uint32_t first_block,
               uint32_t end_block);

    // One relative for each stored unit that has these checksums. The caller must also
    // compare the bytes: a unit can be damaged, and a family can span users, who can forge
    // checksums. For the same reason, a relative in doubt (Doubt::all) is as good as any other.
    std::vector<const Chunk*> find(uint32_t chunk_unit,
                                   const uint64_t* sums,
                                   bool salted = false) const;

private:
    const Home& home_;
    std::vector<const Chunk*> relatives_;
};

}  // namespace lumeofs::store

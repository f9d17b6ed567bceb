// SPDX-License-Identifier: Apache-2.0
// Remains: the best that a store has left of a chunk, living or in the trash. It is for files out
// of a backup, and changes nothing. single-thread: the chunkd loop.
#pragma once

#include "chunkd/store/chunk_store.h"

namespace lumeofs::store {

struct Remains {
    uint64_t trash = 0;  // its number there; 0: it lives
    ChunkMeta meta;

    static Result<Remains> find(ChunkStore& store, ChunkId chunk);
    // As ChunkStore::read.
    static Result<BlockData> read(
        ChunkStore& store, ChunkId chunk, uint64_t trash, uint64_t offset, uint64_t length);
};

}  // namespace lumeofs::store

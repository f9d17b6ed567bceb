// SPDX-License-Identifier: Apache-2.0
// Remains: the best that a store has left of a chunk, living or in the trash. It is for files out
// of a backup, and for restored metadata.
//
// undelete() needs no log record. A checkpoint first empties the log, so that no replay deletes the
// chunk again, and a second one commits the move. A crash leaves it in the trash or outside.
// single-thread: the chunkd loop.
#pragma once

#include "chunkd/store/chunk_store.h"

namespace lumeofs::store {

struct StoredAt {
    uint32_t disk = 0;
    uint64_t trash = 0;  // 0: it lives
    ChunkId chunk = {};
};

struct StoredCopy {
    StoredAt at;
    ChunkMeta meta;
    bool in_doubt = false;
    bool has_client_writes = false;
};

struct Remains {
    uint64_t trash = 0;  // its number there; 0: it lives
    ChunkMeta meta;

    static std::vector<StoredAt> locate(ChunkStore& store, ChunkId chunk);
    // Calls `done` when the records of these copies, and `range` of the first, can be read without
    // blocking; possibly at once.
    static void prepare(ChunkStore& store,
                        std::vector<StoredAt> copies,
                        const Extent& range,
                        const Task& done);
    static Result<Remains> find(ChunkStore& store, ChunkId chunk);
    // As ChunkStore::read.
    static Result<BlockData> read(
        ChunkStore& store, ChunkId chunk, uint64_t trash, uint64_t offset, uint64_t length);

    // Reads no disk: of `meta`, only the epoch and the last write are set.
    static std::vector<StoredCopy> list(ChunkStore& store, const StoredAt& after, size_t max);
    static Result<StoredCopy> load(ChunkStore& store, const StoredAt& at);
    // Blocks. Returns the chunks that it has durably taken out of the trash.
    static std::vector<ChunkId> undelete(ChunkStore& store, const std::vector<StoredAt>& copies);
};

}  // namespace lumeofs::store

// SPDX-License-Identifier: Apache-2.0
// Brings into memory what an access to a chunk will read: its metadata, then the pages of its block
// table, then blocks. Errors are left for the access itself to report.
// single-thread: the chunkd loop.
#pragma once

#include "chunkd/store/chunks/blocks.h"
#include "chunkd/store/chunks/chunk_table.h"

namespace lumeofs::store {

class Prefetch {
public:
    Prefetch(Loop& loop,
             QueuedFiles& files,
             Health& health,
             ChunkTable& chunks,
             Blocks& blocks,
             const Home& home)
        : loop_(loop),
          files_(files),
          health_(health),
          chunks_(chunks),
          blocks_(blocks),
          home_(home) {}

    // As ChunkStore::prepare(). `trash`: the chunk's number there.
    bool prepare(const Access& access, const Task& retry, uint64_t trash = 0);

private:
    bool load_tables(
        const ChunkKey& key, uint32_t first, uint32_t end, IoPriority priority, const Task& retry);
    bool add_duplicates(const Access& access, const Task& retry, std::vector<FileRange>& ranges);
    void add_unshared(const Chunk& origin,
                      uint32_t first,
                      uint32_t end,
                      std::vector<FileRange>& ranges) const;
    void add_edge(const Chunk& chunk, uint64_t edge, std::vector<FileRange>& ranges) const;

    Loop& loop_;
    QueuedFiles& files_;
    Health& health_;
    ChunkTable& chunks_;
    Blocks& blocks_;
    const Home& home_;
};

}  // namespace lumeofs::store

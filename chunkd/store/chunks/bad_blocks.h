// SPDX-License-Identifier: Apache-2.0
// BadBlocks: the quarantine list of one disk: blocks that did not verify and were not written
// since. A reader or writer that meets one notes it; the store's owner is told, and has it
// repaired.
// single-thread: the chunkd loop.
#pragma once

#include <set>
#include <utility>
#include <vector>

#include "chunkd/store/chunk_store.h"
#include "chunkd/store/chunks/health.h"

namespace lumeofs::store {

class BadBlocks {
public:
    BadBlocks(Loop& loop, const StoreOptions& options, const Health& health, StoreStats& stats)
        : loop_(loop), options_(options), health_(health), stats_(stats) {}

    void note(ChunkId chunk, uint32_t block);
    void written(ChunkId chunk, uint32_t first, uint32_t count);
    void list(std::vector<BadBlock>& out) const;

private:
    Loop& loop_;
    const StoreOptions& options_;
    const Health& health_;
    StoreStats& stats_;
    std::set<std::pair<ChunkId, uint32_t>> blocks_;
    ChunkId last_logged_;
};

}  // namespace lumeofs::store

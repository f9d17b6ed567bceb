// SPDX-License-Identifier: Apache-2.0
// Scrub: reads the chunks of one disk round by round, so that bad blocks are found while other
// members have good ones. single-thread: the chunkd loop.
#pragma once

#include <vector>

#include "chunkd/store/blocks.h"
#include "chunkd/store/chunk_table.h"

namespace lumeofs::store {

class Scrub {
public:
    Scrub(const Health& health, ChunkTable& chunks, Blocks& blocks)
        : health_(health), chunks_(chunks), blocks_(blocks) {}

    // Goes on where the last call stopped, until *looked_at is `max_blocks` or the round is done.
    // Bad blocks are added to `out`. True: the round is done.
    bool go_on(uint32_t max_blocks, uint32_t* looked_at, std::vector<BadBlock>& out);
    Result<std::vector<uint32_t>> check_tables(ChunkId id);  // see ChunkStore
    void begin_anew() {
        chunk_ = {};
        block_ = 0;
    }
    uint64_t chunks_begun() const { return chunks_begun_; }  // ever

private:
    Status verify(Chunk& chunk, uint32_t max, uint32_t* looked_at, std::vector<BadBlock>& out);

    const Health& health_;
    ChunkTable& chunks_;
    Blocks& blocks_;
    ChunkId chunk_;       // the last one that was looked at
    uint32_t block_ = 0;  // the next one in it, 0 = it is done
    uint64_t chunks_begun_ = 0;
};

}  // namespace lumeofs::store

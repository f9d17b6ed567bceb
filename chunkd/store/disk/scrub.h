// SPDX-License-Identifier: Apache-2.0
// Scrub: reads the chunks of one disk round by round, so that bad blocks are found while other
// members have good ones. single-thread: the chunkd loop.
#pragma once

#include <vector>

#include "chunkd/store/disk/prefetch.h"

namespace lumeofs::store {

class Scrub {
public:
    Scrub(Loop& loop,
          QueuedFiles& files,
          const Health& health,
          ChunkTable& chunks,
          Blocks& blocks,
          Prefetch& prefetch)
        : loop_(loop),
          files_(files),
          health_(health),
          chunks_(chunks),
          blocks_(blocks),
          prefetch_(prefetch) {}

    // The position is kept in DIR/scrub, as a decimal chunk id. DIR/scrubbed has the Unix time
    // at which the last round ended. Both are only hints.
    void load_position();
    void save_position();
    // Verifies the next megabyte or small chunk in the background. `done` may run at once.
    void step(const std::function<void(const ScrubProgress&)>& done);

    // Goes on where the last call stopped, until *looked_at is `max_blocks` or the round is done.
    // Bad blocks are added to `out`. True: the round is done.
    bool go_on(uint32_t max_blocks, uint32_t* looked_at, std::vector<BadBlock>& out);
    Result<std::vector<uint32_t>> check_tables(ChunkId id);  // see ChunkStore
    void begin_anew() {
        chunk_ = {};
        block_ = 0;
    }
    uint64_t rounds() const { return rounds_; }
    Nanos completed_at() const { return completed_at_; }
    uint64_t verified_bytes() const { return verified_bytes_; }

private:
    void note_completion();
    Status verify(Chunk& chunk, uint32_t max, uint32_t* looked_at, std::vector<BadBlock>& out);

    Loop& loop_;
    QueuedFiles& files_;
    const Health& health_;
    ChunkTable& chunks_;
    Blocks& blocks_;
    Prefetch& prefetch_;
    uint64_t saved_ = 0;
    uint64_t rounds_ = 0, verified_bytes_ = 0;
    Nanos completed_at_ = 0, saved_completion_ = 0;
    ChunkId chunk_;       // the last one that was looked at
    uint32_t block_ = 0;  // the next one in it, 0 = it is done
};

}  // namespace lumeofs::store

// SPDX-License-Identifier: Apache-2.0
// Checkpoint: one checkpoint of a disk, from its first step to its end: begin, carry some images
// home as often as there are more, finish. One that is dropped in between leaves at home what it
// has carried there.
//
// Images newer than its beginning are left in the log: a block that is written all the time is
// carried home once per checkpoint, not once per write. Crash argument: only images whose batch was
// synced go home; then home is synced; then the index is written, which names nothing that is not
// durable; then the log is cut and limbo let go [15].
// single-thread: the chunkd loop.
#pragma once

#include <vector>

#include "chunkd/store/chunks/blocks.h"
#include "chunkd/store/disk/group_commit.h"
#include "chunkd/store/disk/index_writer.h"

namespace lumeofs::store {

class Checkpoint {
public:
    Checkpoint(QueuedFiles& files,
               Wal& wal,
               GroupCommit& log,
               ChunkTable& chunks,
               Blocks& blocks,
               Home& home,
               IndexWriter& index)
        : files_(files),
          wal_(wal),
          log_(log),
          chunks_(chunks),
          blocks_(blocks),
          home_(home),
          index_(index) {}

    // Each of these begins with everything submitted being queued (GroupCommit::flush).
    Status begin();
    // About `most` blocks, in the order of their places at home, so that what was written to many
    // small chunks in a row is one write again. *done: there are no more.
    // `enough` is asked after each write, with its number of images. If it says true, the remaining
    // blocks wait for the next call.
    using Enough = std::function<bool(size_t)>;
    Status carry_some(size_t most, bool* done, const Enough& enough = {});
    Status finish();
    // True if carry_some(most), or finish(), will not wait for the disk. Otherwise `retry` follows.
    bool prepare_carry(size_t most, const Task& retry);
    Result<bool> prepare_finish(const Task& retry);
    uint64_t images_left() const { return images_left_; }  // at most

private:
    struct Item {  // a block on its way home
        uint64_t home_block = 0;
        ChunkKey chunk;
        uint32_t block = 0;
        bool carried = false;  // else a gap: nothing is there, zeros are written
    };

    std::vector<Item> next_items(size_t most);
    bool load_images(const std::vector<Version*>& images,
                     std::vector<FileRange> more,
                     const Task& retry);
    void gather(const Chunk& chunk, uint64_t upto, size_t most, std::vector<Item>& items);
    Result<bool> carry(std::vector<Item>& items, const Enough& enough = {});  // false: items remain
    Status carry_run(const Item* items, size_t count);
    Status carry_trash();
    Status keep_undo(Chunk& chunk, uint32_t block, uint64_t home_block);
    Status keep_undo_images(uint64_t upto);

    QueuedFiles& files_;
    Wal& wal_;
    GroupCommit& log_;
    ChunkTable& chunks_;
    Blocks& blocks_;
    Home& home_;
    IndexWriter& index_;
    WalHead from_;  // redo starts here once it is done
    std::vector<ChunkKey> keys_;
    size_t next_key_ = 0;
    uint32_t next_block_ = 0;
    uint64_t images_left_ = 0;
    bool has_images_ = false;  // those that finish() reads
};

}  // namespace lumeofs::store

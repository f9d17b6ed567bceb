// SPDX-License-Identifier: Apache-2.0
// IndexWriter: writes the index of one disk at the end of a checkpoint, also when other programs
// have filled the disk.
//
// Without an index there is no checkpoint, without a checkpoint the log is never cut, and then
// nothing can be written any more, not even over what is there [20]. So the ballast holds space for
// the next index. While something is missing in it the index is kept small (index_log.h), so that
// it gives back what it took: overwriting goes on without new space. The log needs none: its
// segments are made before a change is admitted, and recycled.
// single-thread: the chunkd loop.
#pragma once

#include "chunkd/store/chunks/chunk_table.h"
#include "chunkd/store/files/home.h"
#include "common/env/ballast.h"

namespace lumeofs::store {

class IndexWriter {
public:
    IndexWriter(QueuedFiles& fs, Health& health, IndexLog& index, ChunkTable& chunks, Home& home)
        : files_(fs),
          health_(health),
          index_(index),
          chunks_(chunks),
          home_(home),
          ballast_(fs, health.dir() + "/ballast") {}

    Status open() { return ballast_.open(); }
    Status fill_ballast();
    void fill_ballast_later();
    // True if write() will not wait for the disk. Otherwise `retry` runs when it has got further.
    Result<bool> prepare(const Task& retry);
    // All that the chunks and home space have changed is in force when this returns. nospc: nothing
    // has happened.
    Status write(const WalHead& replay_from, uint64_t synced_upto);

private:
    uint64_t bytes_of_whole() const;
    uint64_t bytes_of_group(bool new_file) const;
    uint64_t ballast_bytes() const;
    Status begin(bool new_file, uint64_t bytes);

    QueuedFiles& files_;
    Health& health_;
    IndexLog& index_;
    ChunkTable& chunks_;
    Home& home_;
    Ballast ballast_;
    bool filling_ballast_ = false;
    bool has_moved_ = false, has_reserved_ = false;  // by prepare(), for the next write()
};

}  // namespace lumeofs::store

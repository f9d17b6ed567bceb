// SPDX-License-Identifier: Apache-2.0
// Recovery: the start of one disk: the index as of the last checkpoint, then the log from there.
// Lives only while the disk opens. Deletes nothing.
//
// Crash argument: redo starts at the batch where the checkpoint *began*; the index may be newer
// than that. This is harmless: a record sets what it touches outright, so doing all of them again
// in order ends in the same state.
// single-thread: the chunkd loop.
#pragma once

#include <set>
#include <utility>
#include <vector>

#include "chunkd/store/chunks/chunk_table.h"
#include "chunkd/store/files/home.h"
#include "chunkd/store/files/identity.h"
#include "chunkd/store/files/wal.h"

namespace lumeofs::store {

class Recovery {
public:
    // `witnessed`: the newest batch of the log that is known from outside to have been synced.
    Recovery(const Identity& identity,
             Wal& wal,
             Home& home,
             IndexLog& index,
             ChunkTable& chunks,
             uint64_t witnessed)
        : identity_(identity),
          wal_(wal),
          home_(home),
          index_(index),
          chunks_(chunks),
          witnessed_(witnessed) {}

    // First the index; not_found: there is none.
    Status read_index();
    // Then the log. True: something that had been synced is missing, in either of them.
    Result<bool> replay();

private:
    Status visit_index(const IndexLog::Record& record);
    Result<bool> tail_is_whole(const WalBatch& batch, const std::vector<LogRecord>& records);
    Result<bool> verifies(const LogRecord& record, const Run& run, WalPlace* image);
    Status redo(const WalBatch& batch, const std::vector<LogRecord>& records);
    Status redo(const LogRecord& record, std::vector<Version> images);
    Status redo_purge(const ChunkKey& key);
    Status touch(Chunk& chunk);
    Status take_stock();
    Status settle_units();
    Status settle_unit(Chunk& chunk, uint32_t unit);
    Status find_homes();

    const Identity& identity_;
    Wal& wal_;
    Home& home_;
    IndexLog& index_;
    ChunkTable& chunks_;
    const uint64_t witnessed_;
    IndexCommit commit_;
    bool lost_ = false;
    std::vector<uint32_t> units_before_;  // home units that touched chunks had in the index
    std::set<ChunkKey> touched_;
    std::vector<std::pair<ChunkKey, uint32_t>> homeless_;  // units of chunks
};

}  // namespace lumeofs::store

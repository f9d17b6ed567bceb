// SPDX-License-Identifier: Apache-2.0
// MovePlan: lists the chunks of one disk in groups that must move together, because they share
// units. Chunks that share nothing come first, while the scan goes on.
// single-thread: the chunkd loop.
#pragma once

#include <deque>
#include <optional>

#include "chunkd/store/disk/disk.h"

namespace lumeofs::store {

struct MoveGroup {
    std::deque<ChunkKey> chunks;  // those in the trash have moved already, and come first
    Lineage lineage;              // of one of them
    uint64_t bytes = 0;
};

class MovePlan {
public:
    MovePlan(Loop& loop, const ChunkStore& store, Disk& disk)
        : loop_(loop), store_(store), disk_(disk) {}

    // Nothing: either is_finished(), or `retry` will run.
    std::optional<MoveGroup> next(const Task& retry);
    bool is_finished() const { return scanned_ && groups_.empty(); }
    bool is_scanned() const { return scanned_; }
    bool has_listed(ChunkId chunk) const { return parents_.contains(chunk); }  // as a relative

private:
    struct Member {
        ChunkKey key;
        Lineage lineage;
        uint64_t bytes = 0;
    };
    Member measure(const ChunkKey& key, const Summary& summary);
    ChunkId root_of(ChunkId chunk);
    void unite(ChunkId one, ChunkId other);
    void form_groups();

    Loop& loop_;
    const ChunkStore& store_;
    Disk& disk_;
    ChunkKey cursor_;
    bool scanned_ = false;
    std::map<ChunkId, ChunkId> parents_;  // a union-find forest of the chunks that share
    std::deque<Member> members_;
    std::map<ChunkId, MoveGroup> groups_;
};

}  // namespace lumeofs::store

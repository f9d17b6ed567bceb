// SPDX-License-Identifier: Apache-2.0
// MoveGate: delays the changes of chunks that are moving between disks, or only their
// acknowledgements (chunk_move.h). single-thread: the chunkd loop.
#pragma once

#include <map>
#include <vector>

#include "chunkd/store/chunk_store.h"
#include "common/env/own_loop.h"

namespace lumeofs::store {

class MoveGate {
public:
    explicit MoveGate(Loop& loop) : loop_(loop) {}

    // A chunk has one move at a time. False: another has begun.
    bool begin_move(ChunkId chunk) { return moving_.insert(chunk).second; }
    bool is_moving(ChunkId chunk) const { return moving_.contains(chunk); }
    void end_move(ChunkId chunk) {
        moving_.erase(chunk);
        release_changes(chunk);
    }

    void hold_changes(ChunkId chunk) { held_.try_emplace(chunk); }
    void release_changes(ChunkId chunk);
    bool admits(const Access& access, const Task& retry);  // as ChunkStore::prepare()

    void defer_acknowledgements(ChunkId chunk) { deferred_.try_emplace(chunk); }
    // Runs them, in their order, inside this call.
    void release_acknowledgements(ChunkId chunk);
    bool is_deferring(ChunkId chunk) const { return deferred_.contains(chunk); }
    Done acknowledgement(ChunkId chunk, Done done);  // to give to the disk instead of `done`

private:
    OwnLoop loop_;
    std::set<ChunkId> moving_;
    std::map<ChunkId, std::vector<Task>> held_, deferred_;
};

}  // namespace lumeofs::store

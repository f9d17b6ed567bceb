// SPDX-License-Identifier: Apache-2.0
// ClassMover: brings the replicas or shards of a chunk onto the chunk's storage class.
//
// Each holder in turn is ordered to move its copy between its own disks, which costs nothing if it
// is there already. A holder without space in the class is replaced by an ordinary move, unless
// that would cost a failure domain. Both use the repair budget and give way to repair.
//
// Tasks end with the leadership or at a failure. Their chunks stay queued, and are offered again.
// single-thread: the metad loop.
#pragma once

#include <functional>
#include <map>
#include <vector>

#include "metad/chunks/repair/shard_keeper.h"
#include "metad/placement/spread.h"

namespace lumeofs::metad {

class ClassMover {
public:
    // Returns false if the repair budget is used up.
    using Move = std::function<bool(const ChunkRow& row, NodeId from, NodeId to)>;

    ClassMover(Chunkds& chunkds, const ShardKeeper& shards) : chunkds_(chunkds), shards_(shards) {}

    // Each reason has its own places, so that a long migration does not hold up the others.
    uint32_t free_places(Due reason) const;
    void offer(const DueRow& entry, const ChunkRow& row);
    bool has(ChunkId chunk) const { return tasks_.contains(chunk) || results_.contains(chunk); }
    // An entry whose holders have all answered, with those that remain `misplaced`.
    std::optional<DueRow> take_result();

    bool has_work() const { return !tasks_.empty(); }
    void step(const Move& move);
    void ended(ChunkId chunk, uint64_t order, const Result<uint32_t>& blocks);

private:
    struct Placing {
        DueRow entry;
        ChunkRow row;
        uint32_t unasked = 0;  // bits, as DueRow::misplaced
        uint32_t asked = 0;    // the one bit with an order
        Errand errand = {};
    };

    bool is_current(const Placing& task) const;
    void ask_next(Placing& task);
    const std::vector<Candidate>& targets(StorageClass wanted);
    void replace_misplaced(Placing& task, const Move& move);
    void finish(const Placing& task);
    void retry_later(const Placing& task);

    Chunkds& chunkds_;
    LeaderCore& leader_ = chunkds_.leader;
    const ShardKeeper& shards_;
    std::map<ChunkId, Placing> tasks_;
    std::map<ChunkId, DueRow> results_;
    ChunkId last_served_;
    Rests rests_;
    std::map<StorageClass, std::vector<Candidate>> targets_;  // of the current step
    FailureDomains domains_;                                  // likewise
};

}  // namespace lumeofs::metad

// SPDX-License-Identifier: Apache-2.0
// DueReview: the leader's side of the queue of due chunks (metad/namespace/placement/due_queue.h).
//
// A review gives a chunk the class and number of replicas of its stage, has its holders confirm the
// class, and then files it under what it waits for, or removes it. Entries that wait for a time
// cost nothing until then. Those that wait for servers or relatives are polled at a fixed rate.
// A step reads a bounded number of rows. single-thread: the metad loop.
#pragma once

#include <array>
#include <functional>

#include "metad/chunks/repair/class_mover.h"
#include "metad/chunks/repair/class_pressure.h"
#include "metad/chunks/repair/replica_growth.h"
#include "metad/chunks/repair/stages.h"

namespace lumeofs::metad {

class DueReview {
public:
    // Why the chunk is not erasure-coded yet; Due::none if it is not to be.
    using Coding = std::function<Due(const ChunkRow& row)>;

    DueReview(Chunkds& chunkds,
              ChunkPolicies& policies,
              const ReplicaGrowth& growth,
              ClassMover& classes,
              Coding coding)
        : chunkds_(chunkds),
          policies_(policies),
          growth_(growth),
          classes_(classes),
          coding_(std::move(coding)) {}

    void step();  // often
    void mark(ChunkId chunk, Due reason = Due::changed);

private:
    struct Cursor {
        DueRow after;
        Nanos rests_until = 0;
    };

    void count();
    uint64_t queued(Due reason) const { return queued_[static_cast<size_t>(reason)]; }
    void follow_disks();
    bool has_budget() const;
    std::optional<std::vector<DueRow>> read(const DueRow& after, Nanos until, uint32_t limit);
    bool review_page(Due reason);
    void review(const DueRow& entry, const ChunkRow& row, bool is_confirmed);
    void bring_relatives(const ChunkRow& row);
    void evict();
    void restage(const ChunkRow& row, uint32_t wanted, StorageClass storage_class);
    void decide(const DueRow& entry, const DueRow& verdict);
    void commit();

    Chunkds& chunkds_;
    LeaderCore& leader_ = chunkds_.leader;
    ChunkPolicies& policies_;
    const ReplicaGrowth& growth_;
    ClassMover& classes_;
    const Coding coding_;
    Stages stages_{chunkds_, policies_};
    ClassPressure pressure_{chunkds_};
    std::array<uint64_t, kDueReasons> queued_ = {};
    std::array<Cursor, kDueReasons> cursors_ = {};
    Cursor eviction_;
    uint32_t turn_ = 0;  // the reason that is read first
    Nanos layouts_due_ = 0;
    bool is_proposing_ = false, is_loading_ = false;
    Timer next_{leader_.loop};
    // Of the current step:
    uint64_t rows_before_ = 0;
    uint32_t reviewed_ = 0;
    std::set<ChunkId> confirmed_;
    wire::ApplyWantedT restaged_;
    wire::ApplyDueT decided_;
};

}  // namespace lumeofs::metad

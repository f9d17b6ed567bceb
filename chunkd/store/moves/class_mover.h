// SPDX-License-Identifier: Apache-2.0
// ClassMover: moves single chunks between the storage classes of one store, with a ChunkMove.
//
// The leader orders a chunk to its class. The store itself displaces a chunk that must grow on a
// full disk while another disk has room, and the write waits for that.
// Relatives move one after another, so that each shares blocks with those that have arrived.
// The leader repeats its orders, so only displacements are stored. single-thread: the chunkd loop.
#pragma once

#include "chunkd/store/moves/chunk_move.h"

namespace lumeofs::store {

class ClassMover {
public:
    ClassMover(Loop& loop, const std::vector<std::shared_ptr<Disk>>& disks, MoveGate& gate)
        : loop_(loop), disks_(disks), gate_(gate) {}

    // Both as in ChunkStore.
    void place(ChunkId chunk, StorageClass wanted, const Placed& done);
    // A call confirms that the leader has queued the result of the previous one for this group.
    std::vector<ChunkId> take_displaced(uint32_t group, size_t max);
    // For an access that `disk` has prepared. True: `retry` runs when the move has ended.
    bool displaces(Disk& disk, const Access& access, const Task& retry);
    bool is_source(const Disk& disk) const;

    // All as in Mover, which sets them.
    bool paused = true;
    Task rolled_back;

private:
    struct Job {
        StorageClass wanted;  // 0: any disk with room
        Placed done;
        std::vector<Task> writes;
        // Once it runs:
        ChunkId family;
        uint64_t bytes = 0;
        std::shared_ptr<Disk> from, to;
        std::unique_ptr<ChunkMove> move;
    };

    std::shared_ptr<Disk> disk_of(ChunkId chunk) const;
    std::shared_ptr<Disk> choose_target(const Job& job,
                                        ChunkId chunk,
                                        const Lineage& lineage) const;
    Task starter(ChunkId chunk);
    void start(ChunkId chunk);
    void arrived(ChunkId chunk, const Status& status);
    void finish(ChunkId chunk, const Result<uint32_t>& blocks);

    Loop& loop_;
    const std::vector<std::shared_ptr<Disk>>& disks_;
    MoveGate& gate_;
    Rate rate_;
    std::map<uint32_t, MovedUnits> moved_;  // by source disk
    std::map<ChunkId, Job> jobs_;
    std::multiset<ChunkId> moving_families_;
    std::vector<ChunkId> queued_;                     // until a move ends
    std::map<ChunkId, Nanos> failed_at_;              // recent displacements
    std::map<uint32_t, std::set<ChunkId>> reported_;  // by group; not confirmed yet
    Lifetime lifetime_;
};

}  // namespace lumeofs::store

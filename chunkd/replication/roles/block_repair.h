// SPDX-License-Identifier: Apache-2.0
// BlockRepair: heals blocks of our own copies that do not verify, from other members.
//
// The block is fetched from a member that has everything we had when the repair began and about
// which nothing is undecided there; from that moment on the store watches which blocks are written
// here, and leaves those alone when the fetched bytes arrive. So a repair never puts older bytes
// over newer ones. Members are asked in turn, a bounded number of times. The answer is `busy` while
// one of them may still have a block, `corrupt` if each has said that his is bad, too, or there is
// no other member, and `nodata` if it has been so for kMayComeBack: a node that was taken out does
// not bring it any more. single-thread: the chunkd loop. Owned by the driver.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <vector>

#include "chunkd/replication/roles/confirmation.h"
#include "common/base/lifetime.h"

namespace lumeofs::replication {

class BlockRepair {
public:
    // Facts about a chunk that the repair needs at each try.
    struct Copy {
        Configuration config;
        WriteName applied;
        bool tracking_elsewhere = false;  // a filling watches the writes already
        std::optional<WriteName> floor;   // Following::repair_floor()
    };
    using Look = std::function<Result<Copy>(ChunkId)>;

    BlockRepair(ReplicaHost& host, Look look);
    ~BlockRepair();

    void repair(ChunkId chunk, const std::vector<uint32_t>& blocks, StatusDone done);

private:
    struct Job {
        std::set<uint32_t> blocks;
        std::set<uint32_t> hopeless;  // no member has them
        std::set<NodeId> without;     // members that do not have the first of `blocks`
        bool one_by_one = false;      // a member has not all of a run
        std::vector<StatusDone> waiters;
        WriteName from;                  // what we had applied when watching began
        std::optional<uint64_t> period;  // of the store's tracking, at the last request
        uint32_t tries = 0;
    };
    void next_try(ChunkId chunk);
    void later(ChunkId chunk);
    void fetched(ChunkId chunk, NodeId from, uint32_t first, uint32_t count, RpcReply reply);
    void rewrite(ChunkId chunk, const store::BlockData& blocks, const WriteName& as_of);
    Status no_copy(ChunkId chunk);
    void rewritten(ChunkId chunk, uint32_t first, uint32_t count, const Status& status);
    void finish(ChunkId chunk, const Status& status);

    ReplicaHost& host_;
    Look look_;
    std::map<ChunkId, Job> jobs_;
    struct Hopeless {
        Nanos since = 0;
        Nanos seen = 0;  // last; a block that went bad much later has its own time
    };
    std::map<ChunkId, Hopeless> hopeless_;
    Lifetime lifetime_;
};

// The other side: blocks that another member has lost, from our copy.
void answer_repair(ReplicaHost& host,
                   const LocalCopy& copy,
                   const wire::CompareBlocksT& message,
                   const PeerAnswer<wire::CompareReplyT>& answer);

}  // namespace lumeofs::replication

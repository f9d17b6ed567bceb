// SPDX-License-Identifier: Apache-2.0
// ShardKeeper: keeps the shards of coded chunks whole, and moves them.
//
//   a node does not report a shard of its own   it is ordered to mend it, in place
//   a node is offline, or is decommissioned     the shard moves
//   the rebalance asks for it                   the shard moves
//   adopted metadata does not know of a shard   it counts, if what it replaced is gone [18]
//
// A move is a joiner in the stripe's row, the same order to that node, and then the commit that
// puts it in the old one's place. So no chunk has a shard less on its way. A stripe has one task at
// a time. Tasks end with the leadership: the next leader gives their joiners up, and the nodes
// report to it anew. Each turn reads a bounded number of rows. single-thread: the metad loop.
#pragma once

#include <deque>
#include <set>

#include "metad/chunks/repair/errands.h"
#include "metad/chunks/state/chunk_scan.h"

namespace lumeofs::metad {

class ShardKeeper {
public:
    explicit ShardKeeper(Chunkds& chunkds) : chunkds_(chunkds) {}

    void tick();  // every beat
    void reported(const wire::ChunkReportT& report);
    void doubt(ChunkId stripe, NodeId node);
    void ended(ChunkId stripe, uint64_t order, const Result<uint32_t>& blocks);
    // False: the pace does not allow it now.
    bool move(const ChunkRow& row, NodeId from, NodeId to, Purpose purpose);

    bool is_idle() const { return tasks_.empty(); }
    bool is_at_rest(const StripeRow& stripe) const;
    // Shards on nodes that are online, as far as they are not known to be gone.
    uint32_t online(const Stripe& stripe) const;
    // The node has reported its holdings without this shard, which was not rebuilt since.
    bool lacks(ChunkId stripe, NodeId node) const { return absent_.contains({stripe, node}); }
    size_t doubted() const;                     // shards that a node online may lack
    std::set<ChunkId> doubted_or_lost() const;  // stripes
    bool may_find_losses() const;               // beyond lost(), among the shards on usable nodes
    // All its shards are online, and none is doubted or moving.
    bool is_complete(const StripeRow& stripe) const;
    const std::set<ChunkId>& lost() const {
        return lost_;
    }  // stripes that too few shards are left of
    // Why shards stayed on the node in the last pass over them; "" if none had to.
    std::string hindrance(NodeId node) const;
    std::set<NodeId> holders_in_family(const StripeRow& stripe, uint32_t shard) const;

private:
    struct Task {
        NodeId node;
        uint32_t shard = 0;
        bool moves = false;
        Errand errand = {};
    };
    struct Report {
        NodeId node;
        ChunkScan scan;  // of the reported range
        std::set<ChunkId> whole;
    };
    struct Leaving {
        ChunkScan scan;
        std::string hindrance, of_this_pass;
    };

    void plan();
    void note_stray(NodeId node, const wire::HeldChunkT& held);
    void take_strays();
    std::optional<NodeId> stray(const StripeRow& stripe, NodeId old) const;
    bool has_unread_reports() const;  // of usable nodes
    void read_reports();
    void end_doubt(ChunkId stripe, NodeId node);
    void mend_doubted();
    void empty(NodeId node, Leaving& leaving);
    bool begin(const ChunkRow& row, const Task& task, Purpose purpose);
    std::optional<NodeId> new_home(const StripeRow& stripe, NodeId old);
    void commit(const ChunkRow& row, const Task& task, bool done, std::function<void(bool)> then);
    void fail(ChunkId stripe);

    Chunkds& chunkds_;
    LeaderCore& leader_ = chunkds_.leader;
    std::map<ChunkId, Task> tasks_;  // by stripe
    Rests rests_;
    std::deque<Report> reports_;
    std::set<std::pair<ChunkId, NodeId>> doubts_;
    std::map<NodeId, size_t> doubt_counts_;
    std::set<std::pair<ChunkId, NodeId>> absent_;  // each is doubted, or being rebuilt in place
    std::pair<ChunkId, NodeId> doubt_cursor_;
    std::set<ChunkId> lost_;
    std::map<NodeId, Leaving> leaving_;
    std::map<ChunkId, wire::StripeT> strays_;  // with the nodes that have reported them
    ChunkId stray_cursor_;
};

}  // namespace lumeofs::metad

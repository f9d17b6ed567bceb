// SPDX-License-Identifier: Apache-2.0
// Mover: plans the moves of copies that administrators ask for. The housekeeper carries them out.
//
//   decommission  every copy on the node moves
//   maintenance   the node hands its primaries over, and a chunk that could not be written without
//                 it gets a further copy
//   rebalance     copies move from fuller nodes to emptier ones (balancer.h)
//   spread        unasked: replicas that share a zone or host move apart (spreader.h)
//   class         a holder without space in the chunk's storage class is replaced (class_mover.h)
//
// A move begins with a joiner, and ends when the chunk has a member too many and one goes. So no
// chunk has a copy less on its way. Chunks between the two steps are found by an index of the
// state: a new leader ends every move, also one whose directive was withdrawn.
// Each call reads one page. single-thread: the metad loop.
#pragma once

#include <deque>
#include "metad/chunks/configs/config_service.h"
#include "metad/chunks/repair/balancer.h"
#include "metad/chunks/repair/class_mover.h"
#include "metad/chunks/repair/spreader.h"
#include "metad/chunks/state/chunk_scan.h"

namespace lumeofs::metad {

struct Changes {
    std::vector<wire::ConfigChangeT> list;
    std::set<uint64_t> to_tell;  // chunks whose primaries are to hear of it at once
    uint32_t joiners = 0;        // added by the mover
};

class Mover {
public:
    Mover(Chunkds& chunkds, ConfigService& configs)
        : chunkds_(chunkds), configs_(configs), balancer_(chunkds), shards_(chunkds) {}

    bool has_work() const;
    void finish_moves(Changes* changes);
    void begin_moves(Changes* changes);

    // Why chunks stayed on the node in the last pass over them; "" if none had to.
    std::string hindrance(NodeId node) const;
    const Balancer& balancer() const { return balancer_; }
    uint64_t crowded_chunks() const { return spreader_.crowded(); }
    uint64_t exposed_chunks() const { return spreader_.exposed(); }
    ChunkWeights& weights() { return balancer_.weights(); }
    ShardKeeper& shards() { return shards_; }
    ClassMover& classes() { return classes_; }

private:
    struct Follower {
        ChunkId chunk;
        Loads::Move move;
        bool is_requested = false;  // by `rebalance start`
    };
    struct Drain {
        ChunkScan scan;
        Nanos rests_until = 0;
        std::string hindrance, of_this_pass;
    };

    void finish_move(const ChunkRow& row, Changes* changes);
    Holder holder(NodeId node, const ChunkRow& chunk) const;
    bool is_at_rest(const ChunkRow& row) const;
    size_t count_heard(const ChunkRow& row) const;
    void drain(NodeId node, Drain& drain, Changes* changes);
    void relieve_slow(const LiveNode& slow, Changes* changes);
    bool can_move(const ChunkRow& row, NodeId to) const;
    bool replace(const ChunkRow& row, const Loads::Move& move, Purpose purpose, Changes* changes);
    void spread(Changes* changes);
    void rebalance(Changes* changes);
    // mover_families.cc. move_relatives() returns true if none was queued.
    void queue_relatives(const ChunkRow& row, const Loads::Move& move, bool is_requested);
    bool move_relatives(Changes* changes);
    bool rebalance_shards(const ChunkRow& row, const std::vector<NodeId>& places);
    // False: the pace does not allow it now, and the page is to go on here.
    bool copy_away(NodeId node,
                   const ChunkRow& row,
                   const std::vector<Candidate>& targets,
                   Changes* changes);
    bool hand_over(const ChunkRow& row, Changes* changes);
    bool add_joiner(const ChunkRow& row, NodeId to, Purpose purpose, Changes* changes);

    Chunkds& chunkds_;
    LeaderCore& leader_ = chunkds_.leader;
    ConfigService& configs_;
    Balancer balancer_;
    Spreader spreader_{chunkds_};
    ShardKeeper shards_;
    ClassMover classes_{chunkds_, shards_};
    std::deque<Follower> relatives_;  // of chunks that have moved
    std::map<NodeId, Drain> drains_;
    NodeId last_drained_;
    ChunkScan overfull_scan_;
    bool repeats_orders_ = false;  // in this pass of it
    Nanos next_repeat_ = 0;
    std::map<ChunkId, NodeId> relieved_;  // for whose sake the rebalance has added a joiner
};

}  // namespace lumeofs::metad

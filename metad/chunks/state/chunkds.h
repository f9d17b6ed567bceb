// SPDX-License-Identifier: Apache-2.0
// Chunkds: what a leader knows about the chunk servers: which may serve until when, how much space
// they have, and which orders and copies are under way. A new leader counts each node lease as
// renewed at its own start [26, 32].
// single-thread: the metad loop.
#pragma once

#include <map>
#include <memory>
#include <vector>

#include "metad/chunks/state/complaints.h"
#include "metad/chunks/state/node_registry.h"
#include "metad/chunks/state/space_pressure.h"
#include "metad/leader/core.h"
#include "metad/leader/halves.h"
#include "metad/placement/allocator.h"
#include "metad/placement/pace.h"

namespace lumeofs::metad {

// The progress of moves between storage classes.
struct ClassMoves {
    uint64_t due = 0;                          // chunks that are known to need a move
    uint64_t moved = 0, moved_bytes = 0;       // under this leader; the bytes of all copies
    std::map<StorageClass, uint64_t> waiting;  // chunks for which their class has no space
};

class Chunkds final : public ChunkdView {
public:
    explicit Chunkds(LeaderCore& leader_in);

    LeaderCore& leader;
    const ClientView* clients = nullptr;  // set when both halves exist
    Nanos listens_since;                  // their silence counts from here
    Complaints complaints;
    NodeRegistry nodes;
    SpacePressure pressure;
    Pace pace;
    ClassMoves class_moves;

    // Gives the node an order: it comes with its heartbeats, of which the next is soon, until it is
    // reported done. The number.
    uint64_t order(LiveNode& node,
                   wire::OrderKind kind,
                   std::unique_ptr<wire::ChunkGrantT> grant,
                   NodeId about = {});

    // The primary is to fill the joiner. Harmless if it was told so.
    void order_fill(const ChunkRow& row);

    wire::NodeState state_of(NodeId id) const override;
    // It is away, but not for so long that others should take its place.
    bool expected_back(NodeId id) const;
    // A node that is drained is usable only where too few others are.
    std::vector<Candidate> candidates() const;
    bool is_roomy() const override;
    bool is_nearly_full() const override;
    bool fence_in_force(uint64_t number) const override;

    // They answer with a heartbeat, which fetches what there is to be told: the next beat
    // may be a second away.
    void call(NodeId id);
    void call_soon(LiveNode& node);  // once, at the end of this turn
    void call_all() override;

private:
    uint64_t last_order_ = 0;
};

}  // namespace lumeofs::metad

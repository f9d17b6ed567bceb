// SPDX-License-Identifier: Apache-2.0
// Which copy of a chunk moves, and where to. A move is two steps: another node joins, and then one
// member goes. So a chunk never has a copy less on its way. PURE.
#pragma once

#include <map>
#include <optional>
#include <string>
#include <vector>

#include "common/base/ids.h"
#include "metad/placement/spread.h"

namespace lumeofs::metad {

struct Holder {
    // In the order in which they are let go.
    enum Standing : uint8_t { gone, leaving, relieved, full, in_maintenance, well, expected_back };
    NodeId node;
    Standing standing = well;
    std::string zone = {};
    uint64_t free_bytes = 0;
    std::string host = {};
    bool lacks_class = false;  // it has no disk of the chunk's storage class
};

// The member that leaves a chunk that has more members than `wanted`. A member that is online goes
// only if `wanted` others are. One that is gone goes if `least` are. Nothing: the chunk waits.
std::optional<NodeId> surplus_member(const std::vector<Holder>& members,
                                     size_t wanted,
                                     size_t least);

// How full the nodes are that take part in a rebalance. Each is to hold its share by its size.
class Loads {
public:
    struct Move {
        NodeId from, to;
    };

    void add_node(NodeId node,
                  std::string zone,
                  uint64_t total_bytes,
                  const std::string& host = "");
    void add_copy(NodeId node, uint64_t bytes);  // nothing for a node that takes no part
    void apply(const Move& move, uint64_t bytes);

    std::vector<NodeId> nodes() const;
    // No node is off its share by more than 2.5 %, so no two differ by more than 5 %.
    bool is_even() const;
    // Some node could pass data to another in its zone, and their loads differ by over 1.5 %.
    bool has_gap_within_zone() const;
    uint64_t excess_bytes() const;
    std::pair<double, double> least_and_most_used() const;  // 0 to 1
    // `from` is above its share by more than `to`, even after it has passed on so many bytes.
    bool is_downhill(const Move& move, uint64_t bytes) const;
    bool costs_zone(const std::vector<NodeId>& members, const Move& move) const;
    // The move of this chunk that evens the loads most, to one of `targets`, and keeps its spread.
    // In a large cluster, the target is a neighbor of the other members (rings.h).
    std::optional<Move> best_move(const std::vector<NodeId>& members,
                                  uint64_t bytes,
                                  const std::vector<NodeId>& targets) const;

private:
    struct Load {
        std::string zone;
        double total = 0, held = 0;
    };
    double excess(const Load& load) const { return load.held - held_ * load.total / total_; }
    std::vector<NodeId> successors(const std::vector<NodeId>& members,
                                   NodeId from,
                                   const std::vector<NodeId>& targets) const;

    std::map<NodeId, Load> loads_;
    FailureDomains domains_;
    double total_ = 0, held_ = 0;
};

}  // namespace lumeofs::metad

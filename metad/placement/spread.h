// SPDX-License-Identifier: Apache-2.0
// Spreading the replicas or shards of a chunk over failure domains: zones first, then hosts.
// The default zone of a server is its host.
// Apply indexes chunks by matter(), most_in_one_zone() and whether improvement() finds a move, so
// these results are part of the cluster format. PURE.
#pragma once

#include <map>
#include <optional>
#include <string>
#include <vector>

#include "metad/placement/allocator.h"

namespace lumeofs::metad {

// How many other holders of a chunk share a server's zone, and how many its host.
using Crowding = std::pair<size_t, size_t>;

class FailureDomains {
public:
    FailureDomains() = default;
    explicit FailureDomains(const std::vector<Candidate>& servers);

    void add(NodeId node, const std::string& zone, const std::string& host);
    // Of `node`, once `leaving` has left the holders.
    Crowding crowding(const std::vector<NodeId>& holders, NodeId node, NodeId leaving = {}) const;
    bool worsens(const std::vector<NodeId>& holders, NodeId from, NodeId to) const {
        return crowding(holders, to, from) > crowding(holders, from);
    }
    size_t most_in_one_zone(const std::vector<NodeId>& holders) const;
    // False if all choices of servers are equally well spread.
    bool matter() const;

    // The source and the usable target of a move that reduces crowding, so repeated moves end.
    // Equal holders and `seed` give the same move, which keeps snapshot versions together.
    std::optional<std::pair<NodeId, NodeId>> improvement(const std::vector<NodeId>& holders,
                                                         const std::vector<Candidate>& targets,
                                                         uint64_t seed) const;

    bool operator==(const FailureDomains&) const = default;

private:
    // The first server of a zone or host stands for it.
    struct Location {
        NodeId zone, host;
        bool operator==(const Location&) const = default;
    };
    Location location(NodeId node) const;

    std::map<NodeId, Location> locations_;
    std::map<std::string, NodeId> zones_, hosts_;
};

}  // namespace lumeofs::metad

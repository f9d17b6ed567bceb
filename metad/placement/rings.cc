// SPDX-License-Identifier: Apache-2.0
#include "metad/placement/rings.h"

#include <algorithm>
#include <array>
#include <utility>

namespace lumeofs::metad {
namespace {

// The finalizer of SplitMix64. Changing it would add a second family of sets to existing clusters.
uint64_t ring_position(size_t ring, NodeId node) {
    uint64_t x = (node.value * kRings + ring) * 0x9e3779b97f4a7c15;
    x = (x ^ (x >> 30)) * 0xbf58476d1ce4e5b9;
    x = (x ^ (x >> 27)) * 0x94d049bb133111eb;
    return x ^ (x >> 31);
}

// Distances wrap around with the unsigned arithmetic.
struct Arc {
    uint64_t start = 0, length = UINT64_MAX;
};

Arc shortest_arc(size_t ring, const std::vector<NodeId>& holders) {
    Arc best;
    for (const NodeId first : holders) {
        Arc arc{ring_position(ring, first), 0};
        for (const NodeId other : holders)
            arc.length = std::max(arc.length, ring_position(ring, other) - arc.start);
        if (arc.length < best.length) best = arc;
    }
    return best;
}

}  // namespace

std::vector<NodeId> ring_neighbors(const std::vector<NodeId>& holders,
                                   const std::vector<NodeId>& eligible) {
    std::array<Arc, kRings> arcs;
    for (size_t ring = 0; ring < kRings; ++ring) arcs[ring] = shortest_arc(ring, holders);
    const uint64_t shortest = std::ranges::min(arcs, {}, &Arc::length).length;
    std::vector<NodeId> found;
    for (size_t ring = 0; ring < kRings; ++ring) {
        if (arcs[ring].length != shortest) continue;
        std::pair<uint64_t, NodeId> next{UINT64_MAX, eligible[0]}, previous{0, eligible[0]};
        for (const NodeId node : eligible) {
            const std::pair offset(ring_position(ring, node) - arcs[ring].start, node);
            next = std::min(next, offset);
            previous = std::max(previous, offset);
        }
        found.push_back(next.second);
        // A gap between the holders is filled first.
        if (next.first > shortest) found.push_back(previous.second);
    }
    std::ranges::sort(found);
    found.erase(std::unique(found.begin(), found.end()), found.end());
    return found;
}

}  // namespace lumeofs::metad

// SPDX-License-Identifier: Apache-2.0
// Limits the number of distinct replica sets (docs/design/PLACEMENT.md).
//
// The hash of its ID gives a server a position on each of kRings rings, and the holders of a chunk
// are neighbors on one of them. N servers thus form about N * kRings sets. Nothing is stored, and a
// server that comes or goes changes only the sets around it. PURE.
#pragma once

#include <cstddef>
#include <vector>

#include "common/base/ids.h"

namespace lumeofs::metad {

inline constexpr size_t kRings = 8;
// Among so few servers, most are neighbors anyway.
inline constexpr size_t kUnrestrictedServersMax = 2 * kRings;

// Those of `eligible` that may join `holders`: the nearest on each side, on the ring where the
// holders are closest together. Ascending. Requires: neither list is empty, and they are disjoint.
std::vector<NodeId> ring_neighbors(const std::vector<NodeId>& holders,
                                   const std::vector<NodeId>& eligible);

}  // namespace lumeofs::metad

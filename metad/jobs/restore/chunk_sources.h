// SPDX-License-Identifier: Apache-2.0
// Chooses, among the replicas and shards that chunkds have of a chunk, those to continue with.
// Pure.
#pragma once

#include <optional>
#include <string>

#include "metad/jobs/base/chunkd_queries.h"
#include "metad/namespace/tables/rows.h"

namespace lumeofs::metad {

// Identical replicas, or enough shards of one stripe, on distinct nodes.
struct ChunkSource {
    std::vector<FoundCopy> copies;
    std::optional<Stripe> stripe;  // missing shards are assigned to other nodes
    std::vector<NodeId> stale;     // further nodes with a replica
    FilePosition position;
};

// The newest write in any of them, not counting repairs.
WriteName last_change(const std::vector<FoundCopy>& copies);

// The newest data that has all the writes of `row`. `nodes` may be assigned missing shards.
std::optional<ChunkSource> choose_source(std::vector<FoundCopy> copies,
                                         const ChunkRow& row,
                                         const std::vector<NodeId>& nodes);

}  // namespace lumeofs::metad

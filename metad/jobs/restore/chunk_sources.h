// SPDX-License-Identifier: Apache-2.0
// Chooses, among the replicas and shards that chunkds have of a chunk, those to continue with.
// Pure.
#pragma once

#include <optional>
#include <string>

#include "metad/namespace/tables/rows.h"

namespace lumeofs::metad {

struct FoundCopy {
    NodeId node;
    std::string at;        // its address on that node
    ChunkId id;            // of the chunk, or of the stripe
    bool deleted = false;  // it is in the trash
    bool complete = false;
    WriteName applied;
    WriteName empty_write, same_as;  // see EmptyWrites
    Epoch shrink_epoch;
    ChunkId family;
    FilePosition position;
    std::optional<Stripe> stripe;  // of a shard; its nodes are 0
    uint32_t shard = 0;
};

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

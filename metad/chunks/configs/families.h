// SPDX-License-Identifier: Apache-2.0
// Keeps the chunks of a family on the same nodes, where they share their blocks
// (docs/design/LAYOUTS.md). single-thread: the metad loop.
#pragma once

#include <set>
#include <vector>

#include "metad/chunks/configs/class_placement.h"

namespace lumeofs::metad {

// Bounds for ChunkReads::relatives().
inline constexpr uint32_t kNearRelatives = 16;
inline constexpr uint32_t kAllRelatives = 2'048;

// Relatives may have diverged completely, so they must not fill a node.
bool has_space_for_family(uint64_t free_bytes, uint64_t total_bytes);
// Also the first chunk; may include `row`.
std::vector<ChunkRow> newest_in_family(LeaderCore& leader, const ChunkRow& row);

// choose_nodes() then takes one of `nodes`, unless that would cost a failure domain.
std::vector<Candidate> favor(const std::set<NodeId>& nodes, std::vector<Candidate> candidates);
// Within the chunk's class, favors the nodes that hold or are getting a replica of a relative.
std::vector<Candidate> favor_relatives(Chunkds& chunkds,
                                       const ChunkRow& row,
                                       std::vector<Candidate> candidates);

// For Pace::Copy::length. Relatives that are copied at the same time each send their shared blocks,
// so a shared chunk counts as a full one.
inline uint64_t paced_length(const ChunkRow& row) {
    return row.family || row.kept != 0 ? kChunkSize : row.length;
}

bool have_same_holders(const ChunkRow& one, const ChunkRow& other);

}  // namespace lumeofs::metad

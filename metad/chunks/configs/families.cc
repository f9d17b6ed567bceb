// SPDX-License-Identifier: Apache-2.0
#include "metad/chunks/configs/families.h"

#include <algorithm>

namespace lumeofs::metad {

bool has_space_for_family(uint64_t free_bytes, uint64_t total_bytes) {
    return free_bytes >= std::max(kChunkSize, total_bytes / 20);
}

// The draw among equally good nodes is weighted by their free space.
std::vector<Candidate> favor(const std::set<NodeId>& nodes, std::vector<Candidate> candidates) {
    for (Candidate& one : candidates) {
        if (nodes.contains(one.node) && has_space_for_family(one.free_bytes, one.total_bytes))
            one.free_bytes = kFavoredBytes;
    }
    return candidates;
}

std::vector<Candidate> favor_relatives(Chunkds& chunkds,
                                       const ChunkRow& row,
                                       std::vector<Candidate> candidates) {
    std::set<NodeId> nodes;
    const auto& planned = chunkds.pace.under_way();
    for (const ChunkRow& other : chunkds.leader.state.relatives(row, kNearRelatives)) {
        nodes.insert(other.members.begin(), other.members.end());
        nodes.insert(other.joiner);
        const auto copy = planned.find(other.id);
        if (copy != planned.end() && !copy->second.is_coded) nodes.insert(copy->second.to);
    }
    return favor(nodes, for_class(chunkds, row.storage_class, std::move(candidates)));
}

std::vector<ChunkRow> newest_in_family(LeaderCore& leader, const ChunkRow& row) {
    ChunkRow end;
    end.id = ChunkId{INT64_MAX};
    end.family = row.family_id();
    end.last_owner = row.last_owner;
    end.index = row.index;
    return leader.state.relatives(end, kNearRelatives);
}

bool have_same_holders(const ChunkRow& one, const ChunkRow& other) {
    if (one.is_coded() != other.is_coded()) return false;
    return one.is_coded() ? one.holders() == other.holders()
                          : std::ranges::is_permutation(one.members, other.members);
}

}  // namespace lumeofs::metad

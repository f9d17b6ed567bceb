// SPDX-License-Identifier: Apache-2.0
#include "metad/service/chunks/new_chunks.h"

#include <map>

#include "common/wire/codec.h"
#include "common/wire/method.h"
#include "metad/service/chunks/families.h"
#include "metad/service/leader/cluster_space.h"

namespace lumeofs::metad {

Status place_chunks(Leader& leader,
                    InodeId like,
                    const std::vector<uint32_t>& indices,
                    Placements* placements) {
    if (indices.empty()) return Status();
    const size_t least = std::max(1u, leader.state.cluster().min_write_replicas);
    const uint32_t wanted = leader.state.policy_of(like).replicas;
    const auto candidates = leader.candidates();
    for (uint32_t index : indices) {
        auto placed = place_chunk(candidates, wanted, least, leader.prng);
        if (placed.code() == Errc::nospc && request_space(leader))
            return Status(Errc::unavailable, "space is being reclaimed");
        LFS_ASSIGN(const auto members, std::move(placed));
        auto placement = std::make_unique<wire::PlacementT>();
        placement->index = index;
        for (NodeId node : members) placement->members.push_back(node.value);
        placements->push_back(std::move(placement));
    }
    return Status();
}

void place_copies(Leader& leader, InodeId ino, Placements* placements) {
    for (const auto& placement : *placements) {
        auto frozen = leader.state.chunk_at(ino, placement->index);
        if (frozen && frozen->origin) frozen = leader.state.any_chunk(frozen->origin);
        if (!frozen) continue;
        const auto members = place_near(favor_relatives(leader, *frozen, leader.candidates()),
                                        placement->members.size(),
                                        frozen->members,
                                        leader.prng);
        placement->members.clear();
        for (NodeId node : members) placement->members.push_back(node.value);
    }
}

// A chunkd believes no client about a configuration. The primaries of new chunks hear of them from
// us before the first bytes come, and ask their members meanwhile; one that has not heard asks.
void announce_chunks(Leader& leader, std::vector<std::unique_ptr<wire::ChunkGrantT>> grants) {
    std::map<NodeId, wire::ConfigReplyT> made;
    for (auto& grant : grants) {
        if (grant->reached || grant->members.empty()) continue;
        // With keys the other members do not believe the primary.
        for (uint64_t member : grant->members) {
            made[NodeId{member}].grants.push_back(std::make_unique<wire::ChunkGrantT>(*grant));
            if (!leader.settings.keys) break;
        }
    }
    for (const auto& [member, configs] : made) {
        const LiveNode* node = leader.nodes.find(member);
        if (!node || !node->peer) continue;
        node->peer->push(static_cast<uint16_t>(Method::adopt_config),
                         wire::encode<wire::ConfigReply>(configs));
    }
}

}  // namespace lumeofs::metad

// SPDX-License-Identifier: Apache-2.0
#include "metad/chunks/configs/new_chunks.h"

#include <algorithm>
#include <map>
#include <numeric>

#include "common/wire/codec.h"
#include "common/wire/method.h"
#include "metad/chunks/configs/families.h"
#include "metad/chunks/state/cluster_space.h"
#include "metad/namespace/files/spare_chunks.h"

namespace lumeofs::metad {

Status place_chunks(Chunkds& chunkds,
                    InodeId like,
                    const std::vector<uint32_t>& indices,
                    Placements* placements) {
    if (indices.empty()) return Status();
    const size_t least = std::max(1u, chunkds.leader.state.cluster().min_write_replicas);
    const Policy policy = chunkds.leader.state.policy_of(like);
    const auto candidates = for_class(chunkds, policy.hot_class, chunkds.candidates());
    for (uint32_t index : indices) {
        auto placed = place_chunk(candidates, policy.replicas, least, chunkds.leader.prng);
        if (placed.code() == Errc::nospc && request_space(chunkds))
            return Status(Errc::unavailable, "space is being reclaimed");
        LFS_ASSIGN(const auto members, std::move(placed));
        note_found_space(chunkds);
        auto placement = std::make_unique<wire::PlacementT>();
        placement->index = index;
        for (NodeId node : members) placement->members.push_back(node.value);
        placements->push_back(std::move(placement));
    }
    return Status();
}

void place_copies(Chunkds& chunkds, InodeId ino, Placements* placements) {
    for (const auto& placement : *placements) {
        auto frozen = chunkds.leader.state.chunk_at(ino, placement->index);
        if (frozen && frozen->origin) frozen = chunkds.leader.state.any_chunk(frozen->origin);
        if (!frozen) continue;
        frozen->storage_class = chunkds.leader.state.policy_of(ino).hot_class;  // that of the copy
        const auto members = place_near(favor_relatives(chunkds, *frozen, chunkds.candidates()),
                                        placement->members.size(),
                                        frozen->members,
                                        chunkds.leader.prng);
        placement->members.clear();
        for (NodeId node : members) placement->members.push_back(node.value);
    }
}

void prepare_spares(Chunkds& chunkds, InodeId like, wire::AllocateT* op, Placements* placements) {
    const auto spare =
        op->spare != 0 ? chunkds.leader.state.any_chunk(ChunkId{op->spare}) : std::nullopt;
    const auto responds = [&chunkds](NodeId node) { return chunkds.nodes.heard(node); };
    if (spare && !std::ranges::all_of(spare->members, responds)) op->spare = 0;
    std::vector<uint32_t> indices(spares_wanted(*op));
    std::iota(indices.begin(), indices.end(), kFirstSpareIndex);
    ignore(place_chunks(chunkds, like, indices, placements), "a client can do without spares");
}

static void list_new_chunks(const wire::MetaReplyT& reply,
                            bool to_all_members,
                            std::map<NodeId, wire::ConfigReplyT>* made) {
    for (const auto& outcome : reply.outcomes) {
        if (outcome->errc == 0) list_new_chunks(*outcome, to_all_members, made);
    }
    for (const auto* grants : {&reply.grants, &reply.spares}) {
        for (const auto& grant : *grants) {
            if (grant->reached) continue;
            for (uint64_t member : grant->members) {
                (*made)[NodeId{member}].grants.push_back(
                    std::make_unique<wire::ChunkGrantT>(*grant));
                if (!to_all_members) break;
            }
        }
    }
}

// A chunkd believes no client about a configuration. The primaries of new chunks hear of them from
// us before the first bytes come, and ask their members meanwhile; one that has not heard asks.
void announce_chunks(Chunkds& chunkds, const wire::MetaReplyT& reply) {
    std::map<NodeId, wire::ConfigReplyT> made;
    // With keys the other members do not believe the primary.
    list_new_chunks(reply, chunkds.leader.settings.keys != nullptr, &made);
    for (const auto& [member, configs] : made) {
        const LiveNode* node = chunkds.nodes.find(member);
        if (!node || !node->peer) continue;
        node->peer->push(static_cast<uint16_t>(Method::adopt_config),
                         wire::encode<wire::ConfigReply>(configs));
    }
}

}  // namespace lumeofs::metad

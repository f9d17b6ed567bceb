// SPDX-License-Identifier: Apache-2.0
#include "metad/chunks/configs/unreachable_primary.h"

#include <algorithm>

#include "metad/chunks/configs/config_service.h"

namespace lumeofs::metad {

std::optional<wire::ConfigChangeT> without_unreachable_primary(const Chunkds& chunkds,
                                                               const ChunkRow& row) {
    if (!chunkds.complaints.is_unreachable(row.members[0]) || chunkds.nodes.is_lost(row))
        return std::nullopt;
    wire::ConfigChangeT change = change_of(row);
    change.members.erase(change.members.begin());
    const auto serves = [&chunkds](uint64_t node) {
        return chunkds.nodes.heard(NodeId{node}) &&
               !chunkds.complaints.is_unreachable(NodeId{node});
    };
    const int64_t least = std::max(1u, chunkds.leader.state.cluster().min_write_replicas);
    if (std::ranges::count_if(change.members, serves) < least) return std::nullopt;
    std::stable_partition(change.members.begin(), change.members.end(), serves);
    return change;
}

}  // namespace lumeofs::metad

// SPDX-License-Identifier: Apache-2.0
#include "metad/leader/addresses.h"

namespace lumeofs::metad {

namespace {

void add_metads(const Consensus& consensus,
                std::vector<std::unique_ptr<wire::NodeAddressT>>& result) {
    for (const auto& metad : consensus.status().members) {
        auto address = std::make_unique<wire::NodeAddressT>();
        address->node = metad.node.value;
        address->address = metad.address;
        address->role = static_cast<uint8_t>(Role::metad);
        result.push_back(std::move(address));
    }
}

}  // namespace

std::vector<std::unique_ptr<wire::NodeAddressT>> node_addresses(const LeaderCore& leader,
                                                                const ChunkdView& chunkds,
                                                                uint64_t known) {
    std::vector<std::unique_ptr<wire::NodeAddressT>> result;
    for (const NodeRow& row : leader.node_rows()) {
        if (!leader.changed_since(row.id, known)) continue;
        auto address = std::make_unique<wire::NodeAddressT>();
        address->node = row.id.value;
        address->address = row.address;
        address->role = row.role;
        address->state = static_cast<uint8_t>(chunkds.state_of(row.id));
        address->incarnation = row.incarnation.value;
        address->removed = leader.is_removed(row.id);
        address->zone = row.zone;
        result.push_back(std::move(address));
    }
    if (known != 0 && known == leader.state.nodes_version()) return result;
    add_metads(leader.consensus, result);
    return result;
}

void fill_nodes(const LeaderCore& leader, const ChunkdView& chunkds, wire::MetaReplyT* reply) {
    reply->nodes = node_addresses(leader, chunkds, 0);
    reply->nodes_version = leader.state.nodes_version();
    const ClusterRow cluster = leader.state.cluster();
    reply->cluster_id_high = cluster.cluster_id_high;
    reply->cluster_id_low = cluster.cluster_id_low;
}

wire::MetaReplyT way_to_group(const ClusterView& cluster, uint32_t group) {
    wire::MetaReplyT reply;  // without a nodes_version: each group counts its own
    add_metads(cluster.consensus, reply.nodes);
    reply.cluster_id_high = cluster.state.cluster().cluster_id_high;
    reply.cluster_id_low = cluster.state.cluster().cluster_id_low;
    reply.group = group;
    return reply;
}

}  // namespace lumeofs::metad

// SPDX-License-Identifier: Apache-2.0
#include "metad/service/leader/addresses.h"

namespace lumeofs::metad {

std::vector<std::unique_ptr<wire::NodeAddressT>> node_addresses(const Leader& leader,
                                                                uint64_t known) {
    std::vector<std::unique_ptr<wire::NodeAddressT>> result;
    for (const NodeRow& row : leader.node_rows()) {
        if (!leader.changed_since(row.id, known)) continue;
        auto address = std::make_unique<wire::NodeAddressT>();
        address->node = row.id.value;
        address->address = row.address;
        address->role = row.role;
        address->state = static_cast<uint8_t>(leader.state_of(row.id));
        address->incarnation = row.incarnation.value;
        address->zone = row.zone;
        result.push_back(std::move(address));
    }
    if (known != 0 && known == leader.state.nodes_version()) return result;
    for (const auto& metad : leader.consensus.status().members) {
        auto address = std::make_unique<wire::NodeAddressT>();
        address->node = metad.node.value;
        address->address = metad.address;
        address->role = static_cast<uint8_t>(Role::metad);
        result.push_back(std::move(address));
    }
    return result;
}

void fill_nodes(const Leader& leader, wire::MetaReplyT* reply) {
    reply->nodes = node_addresses(leader, 0);
    reply->nodes_version = leader.state.nodes_version();
    const ClusterRow cluster = leader.state.cluster();
    reply->cluster_id_high = cluster.cluster_id_high;
    reply->cluster_id_low = cluster.cluster_id_low;
}

wire::MetaReplyT way_to_group(const Leader& leader, uint32_t group) {
    wire::MetaReplyT reply;
    fill_nodes(leader, &reply);
    std::erase_if(reply.nodes, [](const auto& one) { return Role{one->role} != Role::metad; });
    reply.nodes_version = 0;  // each group counts its own
    reply.group = group;
    return reply;
}

}  // namespace lumeofs::metad

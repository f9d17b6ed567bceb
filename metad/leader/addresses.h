// SPDX-License-Identifier: Apache-2.0
// The addresses of the nodes, as a leader tells them to clients and chunkds.
// single-thread: the metad loop.
#pragma once

#include "metad/leader/core.h"
#include "metad/leader/halves.h"

namespace lumeofs::metad {

// The nodes that have changed since version `known` (0: all), with the states as
// this leader sees them; and the metads, if anything has changed.
std::vector<std::unique_ptr<wire::NodeAddressT>> node_addresses(const LeaderCore& leader,
                                                                const ChunkdView& chunkds,
                                                                uint64_t known);
void fill_nodes(const LeaderCore& leader, const ChunkdView& chunkds, wire::MetaReplyT* reply);
// Group 0's answer to a client that wants another volume.
wire::MetaReplyT way_to_group(const ClusterView& cluster, uint32_t group);

}  // namespace lumeofs::metad

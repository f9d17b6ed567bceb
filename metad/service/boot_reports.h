// SPDX-License-Identifier: Apache-2.0
// BootReports: commits the boot ID in a heartbeat if it changes which chunkds share a host
// (metad/placement/host_identity.h). A failed commit is repeated with the next heartbeat.
// single-thread: the metad loop.
#pragma once

#include <optional>
#include <set>
#include <string>

#include "metad/placement/host_identity.h"
#include "metad/service/leader.h"

namespace lumeofs::metad {

class BootReports {
public:
    explicit BootReports(Leader& leader) : leader_(leader) {}

    void hear(NodeId node, const std::string& boot_id);

private:
    void commit(NodeId node, const std::string& boot_id);

    Leader& leader_;
    std::optional<uint64_t> nodes_version_;  // of the next two
    HostBoots boots_;
    std::set<NodeId> unchanged_;
    std::set<NodeId> committing_;
};

}  // namespace lumeofs::metad

// SPDX-License-Identifier: Apache-2.0
// Stores the last boot of each chunkd (metad/placement/host_identity.h), from cluster format 3 on.
//
// Each is a directive of the kind `host`. Its word is the boot ID, and its amount has the boot's
// number in the upper half and the host in the lower. single-thread: the metad loop.
#pragma once

#include <string>
#include <vector>

#include "metad/namespace/records/records.h"
#include "metad/placement/host_identity.h"

namespace lumeofs::metad {

struct Tables;

HostBoots load_boots(const Records& records);
// An empty ID erases the node's boot. Returns whether anything has changed.
bool save_boot(Tables& t, NodeId node, const std::string& boot_id);
// All nodes in ascending order, with NodeRow::host.
std::vector<NodeRow> nodes_with_hosts(Tables& t);

}  // namespace lumeofs::metad

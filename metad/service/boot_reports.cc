// SPDX-License-Identifier: Apache-2.0
#include "metad/service/boot_reports.h"

#include <utility>

#include "metad/namespace/placement/node_hosts.h"

namespace lumeofs::metad {

void BootReports::hear(NodeId node, const std::string& boot_id) {
    if (boot_id.empty() || boot_id.size() > kBootIdBytesMax) return;
    if (nodes_version_ != leader_.state.nodes_version()) {
        nodes_version_ = leader_.state.nodes_version();
        boots_ = load_boots(leader_.records());
        unchanged_.clear();
    }
    if (unchanged_.contains(node)) return;
    if (!boot_changes(boots_, node, boot_id).empty()) return commit(node, boot_id);
    unchanged_.insert(node);
}

void BootReports::commit(NodeId node, const std::string& boot_id) {
    // A late heartbeat must not be applied after the registration of the next start.
    const LiveNode* live = leader_.chunkds.nodes.find(node);
    if (live == nullptr || live->registering || !committing_.insert(node).second) return;
    wire::ApplyNodeT command;
    command.node = node.value;
    command.boot_id = boot_id;
    wire::CommandOpUnion op;
    op.Set(std::move(command));
    leader_.propose(std::move(op),
                    [this, node](const Result<wire::MetaReplyT>&) { committing_.erase(node); });
}

}  // namespace lumeofs::metad

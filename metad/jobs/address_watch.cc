// SPDX-License-Identifier: Apache-2.0
#include "metad/jobs/address_watch.h"

#include <utility>

#include "common/base/log.h"
#include "common/base/words.h"
#include "metad/namespace/records/nodes.h"

namespace lumeofs::metad {

AddressWatch::AddressWatch(const JobContext& context)
    : asker_(context.asker), leader_(context.parts.leader) {
    has_metad_moved();
}

void AddressWatch::tick() {
    probe_suspects();
    if (has_metad_moved()) leader_.propose(record::raise_nodes_version());
}

void AddressWatch::probe_suspects() {
    for (const NodeId node : leader_.chunkds.complaints.take_by_clients())
        suspects_.try_emplace(node);
    if (suspects_.empty()) return;
    for (const NodeRow& row : leader_.node_rows()) {
        const auto found = suspects_.find(row.id);
        if (found == suspects_.end() || found->second.is_probed) continue;
        if (!leader_.chunkds.nodes.usable(row.id)) {
            probed(row.id, true);  // a server that is down is handled by its lease
        } else if (leader_.chunkds.nodes.heard(row.id)) {
            found->second.is_probed = true;
            asker_.probe(row.address, leader_.guarded([this, node = row.id](bool answers) {
                probed(node, answers);
            }));
        }
    }
}

void AddressWatch::probed(NodeId node, bool answers) {
    if (answers) {
        suspects_.erase(node);
        return leader_.chunkds.complaints.note_reached(node);
    }
    Suspect& suspect = suspects_.at(node);
    suspect.is_probed = false;
    if (++suspect.failures < kProbes || leader_.chunkds.complaints.is_unreachable(node)) return;
    LFS_LOG(warn, "{} accepts no connections: other replicas take over", chunkd_name(node));
    leader_.chunkds.complaints.note_unreachable(node);
}

bool AddressWatch::has_metad_moved() {
    bool has_moved = false;
    for (const auto& member : leader_.consensus.status().members) {
        const std::string before = std::exchange(metads_[member.node], member.address);
        has_moved |= !before.empty() && before != member.address;
    }
    return has_moved;
}

}  // namespace lumeofs::metad

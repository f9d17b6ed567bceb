// SPDX-License-Identifier: Apache-2.0
#include "metad/namespace/placement/node_hosts.h"

#include "common/base/words.h"
#include "metad/namespace/records/row_access.h"
#include "metad/namespace/tables/tables.h"

namespace lumeofs::metad {
namespace {

constexpr auto kHostRow = wire::DirectiveKind::host;

HostBoots stored_boots(Tables& t) { return load_boots(Records(t.directives.of_kind(kHostRow))); }

}  // namespace

HostBoots load_boots(const Records& records) {
    HostBoots boots;
    for (const DirectiveRow& row : record::rows_of(records, kHostRow)) {
        boots[row.node] = {
            row.word, static_cast<uint32_t>(row.amount >> 32), static_cast<uint32_t>(row.amount)};
    }
    return boots;
}

bool save_boot(Tables& t, NodeId node, const std::string& boot_id) {
    const HostBoots boots = stored_boots(t);
    const auto erase = [&](NodeId id) {
        if (boots.contains(id)) t.directives.remove(kHostRow, id, boots.at(id).id);
    };
    if (boot_id.empty()) {
        erase(node);
        return boots.contains(node);
    }
    const HostBoots changes = boot_changes(boots, node, boot_id);
    for (const auto& [id, boot] : changes) {
        erase(id);
        t.directives.save({.kind = kHostRow,
                           .node = id,
                           .word = boot.id,
                           .amount = (uint64_t{boot.number} << 32) | boot.host});
    }
    return !changes.empty();
}

std::vector<NodeRow> nodes_with_hosts(Tables& t) {
    std::vector<NodeRow> rows = t.nodes.all();
    std::vector<HostMember> members;
    for (const NodeRow& row : rows) {
        const bool is_removed = row.state == static_cast<uint8_t>(wire::NodeState::removed);
        members.push_back({row.id, host_of(row.address), is_removed});
    }
    std::vector<std::string> names = name_hosts(members, stored_boots(t));
    for (size_t i = 0; i < rows.size(); ++i) rows[i].host = std::move(names[i]);
    return rows;
}

}  // namespace lumeofs::metad

// SPDX-License-Identifier: Apache-2.0
#include "metad/admin/routes/node_names.h"

#include <fmt/format.h>

#include "common/base/node_role.h"

namespace lumeofs::metad {
namespace {

Result<NamedNode> find_among(const Leader& leader, const std::string& text, bool metads) {
    const NodeId number = parse_node_name(text);
    std::vector<NamedNode> found;
    const auto look = [&](NamedNode node, const std::string& address) {
        if (number ? node.id == parse_node_name_as(text, node.is_metad)
                   : text == address || text == host_of(address)) {
            found.push_back(node);
        }
    };
    for (const NodeRow& row : leader.node_rows()) {
        if (leader.chunkds.nodes.contains(row.id)) look({row.id, false}, row.address);
    }
    for (const auto& member : leader.consensus.status().members) {
        if (metads) look({member.node, true}, member.address);
    }
    if (found.size() == 1) return found[0];
    if (!found.empty())
        return Status(Errc::inval,
                      "several nodes are at " + text + ": name one of `lumeofs nodes`");
    // chunkd-N is the node with the ID N, and is easily mistaken for datanode-N.
    if (text.starts_with("chunkd-")) {
        const std::string meant = "datanode-" + number.to_string();
        if (find_among(leader, meant, false).is_ok())
            return Status(Errc::noent,
                          "there is no node '" + text + "'; did you mean " + meant + "?");
    }
    return Status(Errc::noent,
                  fmt::format("there is no {} '{}': `lumeofs nodes` lists them{}",
                              metads ? "node" : "chunkd",
                              text,
                              metads ? "" : "; for metads see `lumeofs raft --help`"));
}

}  // namespace

Result<NamedNode> find_node(const Leader& leader, const std::string& text) {
    return find_among(leader, text, true);
}

Result<NodeId> find_chunkd(const Leader& leader, const std::string& text) {
    LFS_ASSIGN(const NamedNode node, find_among(leader, text, false));
    return node.id;
}

}  // namespace lumeofs::metad

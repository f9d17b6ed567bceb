// SPDX-License-Identifier: Apache-2.0
// Whom a person means: a node by its name, its number, its host, or its address.
// single-thread: the metad loop.
#pragma once

#include "metad/service/leader.h"

namespace lumeofs::metad {

struct NamedNode {
    NodeId id;
    bool is_metad = false;
};

// Errc::noent: there is none. inval: there are several.
Result<NamedNode> find_node(const Leader& leader, const std::string& text);
// Also one that was removed.
Result<NodeId> find_chunkd(const Leader& leader, const std::string& text);

}  // namespace lumeofs::metad

// SPDX-License-Identifier: Apache-2.0
// Parses the name of a node where its role matters. Metads and chunkds can have the same numbers,
// so `chunkd-2` must never lead to metad 2. A bare number fits both roles. Pure.
#pragma once

#include "common/base/words.h"

namespace lumeofs {

// As parse_node_name(), but 0 for a name of the other role.
inline NodeId parse_node_name_as(std::string_view text, bool is_metad) {
    const bool fits = parse_number(text) || text.starts_with('m') == is_metad;
    return fits ? parse_node_name(text) : NodeId{};
}

inline NodeId parse_metad_name(std::string_view text) { return parse_node_name_as(text, true); }

}  // namespace lumeofs

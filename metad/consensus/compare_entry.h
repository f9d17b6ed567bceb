// SPDX-License-Identifier: Apache-2.0
// The payload of an EntryKind::compare: the revision of the comparison, and a place in the state.
// Pure.
#pragma once

#include <optional>

#include "metad/consensus/replicated_state.h"
#include "metad/raft/types.h"

namespace lumeofs::consensus {

// Empty for other entries, and if the state is read in another way.
inline std::optional<Bytes> place_to_compare(const raft::Entry& entry,
                                             const ReplicatedState& state) {
    constexpr size_t kHead = sizeof(uint64_t);
    const View asked = entry.payload ? View(*entry.payload) : View();
    if (entry.kind != raft::EntryKind::compare || asked.size() < kHead ||
        get_le<uint64_t>(asked.data()) != state.comparison_revision())
        return std::nullopt;
    return Bytes(asked.begin() + kHead, asked.end());
}

}  // namespace lumeofs::consensus

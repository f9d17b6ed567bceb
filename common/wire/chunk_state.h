// SPDX-License-Identifier: Apache-2.0
// What the state of a chunk means: whoever handles chunks asks here. A new state is a line of
// ChunkState in schema/common.fbs and its rules here. Pure.
#pragma once

#include "common/wire/messages.h"

namespace lumeofs {

struct ChunkRules {
    bool known = false;  // to this release
    bool takes_writes = false;
};

constexpr ChunkRules rules_of(wire::ChunkState state) {
    switch (state) {  // no default: the compiler names a state without rules
        case wire::ChunkState::open: return {.known = true, .takes_writes = true};
        case wire::ChunkState::sealed: return {.known = true, .takes_writes = false};
        case wire::ChunkState::coded: break;  // it has shards, and no configuration of copies
    }
    return {};
}

}  // namespace lumeofs

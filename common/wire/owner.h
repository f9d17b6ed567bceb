// SPDX-License-Identifier: Apache-2.0
// The group of metads that a chunk belongs to. An id says where something was born, never where it
// is. There is one group today, and its number is 0 [46 several groups]. Pure.
#pragma once

#include "common/base/ids.h"
#include "common/wire/messages.h"

namespace lumeofs {

inline uint32_t owner_of(const wire::ChunkGrantT& grant) {
    if (grant.group != 0) return grant.group;
    return static_cast<uint32_t>(grant.chunk >> (kGenerationBits + kCounterBits));
}

}  // namespace lumeofs

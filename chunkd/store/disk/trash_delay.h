// SPDX-License-Identifier: Apache-2.0
// The time for which removed chunks keep their space. They keep none if little is left: a
// full cluster is worse than a restored database that finds fewer of them [18 restored
// metadata]. Pure functions.
#pragma once

#include <algorithm>

#include "chunkd/store/types.h"
#include "common/base/limits.h"

namespace lumeofs::store {

inline constexpr uint64_t kPressedShare = 20;

// metad gives no chunk to a node with room for less than one: on a small disk that is more than its
// share.
inline bool is_pressed(const DiskSpaceInfo& space) {
    return space.free_bytes < std::max(space.total_bytes / kPressedShare, kChunkSize);
}

inline Nanos trash_delay(const DiskSpaceInfo& space, Nanos usual) {
    return is_pressed(space) ? 0 : usual;
}

}  // namespace lumeofs::store

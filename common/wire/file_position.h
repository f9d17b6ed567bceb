// SPDX-License-Identifier: Apache-2.0
// FilePosition: the piece of a file for which a chunk was allocated. Chunkds store it with each
// replica and shard, so that restored metadata can find the chunks that have replaced its own.
#pragma once

#include "common/base/ids.h"

namespace lumeofs {

struct FilePosition {
    InodeId ino = {};  // 0: unknown
    uint32_t index = 0;

    auto operator<=>(const FilePosition&) const = default;
};

}  // namespace lumeofs

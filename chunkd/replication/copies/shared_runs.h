// SPDX-License-Identifier: Apache-2.0
// Decides which blocks a joiner can take from related chunks that it already has.
//
// Equal checksums prove nothing between users, who can forge them. Blocks are left out only if the
// two chunks physically share them here, and both replicas of the relative end with the same write.
// single-thread: the chunkd loop.
#pragma once

#include <optional>
#include <vector>

#include "chunkd/replication/base/context.h"

namespace lumeofs::replication {

struct SharedRun {
    uint32_t blocks = 0;
    std::optional<wire::Relative> relative;  // none: the data must be sent
};

// The first part of blocks [first, first + count). All tables must have been prepared.
SharedRun next_shared_run(store::ChunkStore& store,
                          ChunkId chunk,
                          const std::vector<wire::Relative>& at_joiner,
                          uint32_t first,
                          uint32_t count);

}  // namespace lumeofs::replication

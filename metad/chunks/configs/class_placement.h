// SPDX-License-Identifier: Apache-2.0
// The chunkds as seen by a chunk of one storage class. single-thread: the metad loop.
#pragma once

#include <functional>
#include <vector>

#include "metad/chunks/state/chunkds.h"
#include "metad/chunks/state/class_space.h"

namespace lumeofs::metad {

// Empty for an unknown node.
ClassSpace class_space(const Chunkds& chunkds, NodeId node, StorageClass wanted);
// Its copies are on that class, without asking it.
bool has_only_class(const Chunkds& chunkds, NodeId node, StorageClass wanted);
// 0 to 1; 0 without a disk.
double used_share(const ClassSpace& space);
// Background moves leave the last of the space to writes and repair.
bool takes_moves(const ClassSpace& space);

// choose_nodes() then prefers the nodes with space in the class, and weighs them by that space.
std::vector<Candidate> for_class(const Chunkds& chunkds,
                                 StorageClass wanted,
                                 std::vector<Candidate> candidates);

// Commits the chunks that have left a full disk to the queue of due chunks. Their chunkd forgets
// them when its heartbeat is answered. `done` runs at once if there is nothing to commit.
void queue_displaced(LeaderCore& leader,
                     const std::vector<uint64_t>& chunks,
                     const std::function<void(bool is_queued)>& done);

}  // namespace lumeofs::metad

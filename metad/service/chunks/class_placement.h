// SPDX-License-Identifier: Apache-2.0
// The chunkds as seen by a chunk of one storage class. single-thread: the metad loop.
#pragma once

#include <vector>

#include "metad/service/leader/class_space.h"
#include "metad/service/leader/leader.h"

namespace lumeofs::metad {

// Empty for an unknown node.
ClassSpace class_space(const Leader& leader, NodeId node, StorageClass wanted);
// 0 to 1; 0 without a disk.
double used_share(const ClassSpace& space);
// Background moves leave the last of the space to writes and repair.
bool takes_moves(const ClassSpace& space);

// choose_nodes() then prefers the nodes with space in the class, and weighs them by that space.
std::vector<Candidate> for_class(const Leader& leader,
                                 StorageClass wanted,
                                 std::vector<Candidate> candidates);

}  // namespace lumeofs::metad

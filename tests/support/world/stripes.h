// SPDX-License-Identifier: Apache-2.0
// The shards of coded chunks, as the disks of a simulated cluster have them (I21).
// single-thread: the simulation, or a test.
#pragma once

#include <string>

#include "tests/support/world/cluster.h"

namespace lumeofs::sim {

// "" if no stripe is being made or moved, and each shard is whole on a node that lives.
std::string lacking_shards(Cluster& cluster, metad::StateMachine& state);
// A stripe that is wider than the living chunkds are many is never repaired.
bool stripes_can_lose(Cluster& cluster, metad::StateMachine& state, NodeId node);
// "" if all parities are those of the data, and all tables those of the shards.
std::string wrong_shards(Cluster& cluster, metad::StateMachine& state);

}  // namespace lumeofs::sim

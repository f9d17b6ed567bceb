// SPDX-License-Identifier: Apache-2.0
// The invariant that used space is bounded by unique live data: snapshots and clones stay shared.
// It counts the complete 16 KiB units of current replicas and shards. single-thread: a test.
#pragma once

#include <string>

#include "tests/support/world/cluster.h"

namespace lumeofs::sim {

// Over all nodes. A shared unit counts once.
uint64_t live_bytes(Cluster& cluster, metad::StateMachine& state);
// Describes a family that takes too much space on some node; "" if there is none.
std::string excess_space(Cluster& cluster, metad::StateMachine& state);

}  // namespace lumeofs::sim

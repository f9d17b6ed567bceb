// SPDX-License-Identifier: Apache-2.0
// The cluster's space in bytes, as `lumeofs status`, the metrics and the charts show it.
// single-thread: the metad loop.
#pragma once

#include "metad/admin/health/facts.h"
#include "metad/namespace/state_machine.h"

namespace lumeofs::metad {

// Of the chunkds that are online and not being decommissioned.
Json capacity_json(const Facts& facts);
// Of the files of all volumes that respond: without holes, the trash and snapshots; unreplicated.
uint64_t allocated_bytes(const Facts& facts, StateMachine& state);
// capacity_json() with `stored_bytes` (the lengths), `allocated_bytes` and `inodes` of all volumes,
// unless one does not respond.
Json capacity_and_usage(const Facts& facts, StateMachine& state);

}  // namespace lumeofs::metad

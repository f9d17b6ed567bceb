// SPDX-License-Identifier: Apache-2.0
// One seed with volumes: 5 metads, 4 groups, 6 chunkds, and two clients with an actor on each
// volume.
//
// Under kills, power cuts, pauses and cuts of the network, an operator moves the volumes, makes and
// deletes others, and empties chunkds. Once in a run a disk is lost, or a metad for good. I2, I4
// and I10 hold in each group; a chunkd that was called empty stays so (I30). In the end each volume
// is where the map wants it, and nowhere else. single-thread: the simulation.
#pragma once

#include "tests/sim/run.h"

namespace lumeofs::sim {

RunResult run_volumes(uint64_t seed, bool faults);

}  // namespace lumeofs::sim

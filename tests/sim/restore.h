// SPDX-License-Identifier: Apache-2.0
// Checks that a metadata restore returns every file whose data still exists.
//
// It starts from what a run has left: snapshots, clones, shards, repaired chunks and dormant
// sessions. After the backup it overwrites, renames and deletes files under rotating snapshots,
// and may replace a disk. The chunkds' trash is never emptied, so all files must return. Only one
// that was overwritten or deleted may show newer bytes. single-thread: the simulation.
#pragma once

#include "tests/sim/trouble.h"

namespace lumeofs::sim {

// Requires: all programs have finished, and the cluster is healthy.
void check_restore(Cluster& cluster, Checkers& checkers, Trouble& trouble, Prng random);

}  // namespace lumeofs::sim

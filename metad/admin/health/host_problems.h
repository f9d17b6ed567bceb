// SPDX-License-Identifier: Apache-2.0
// Problems of the servers' disks, clocks and packet sizes. Pure.
#pragma once

#include "metad/admin/health/diagnose.h"

namespace lumeofs::metad {

void diagnose_disks(const ChunkdFacts& node, std::vector<Problem>& found);
void diagnose_black_holes(const Facts& facts, std::vector<Problem>& found);
void diagnose_cluster_time(const Facts& facts, std::vector<Problem>& found);

}  // namespace lumeofs::metad

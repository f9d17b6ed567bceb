// SPDX-License-Identifier: Apache-2.0
// Storage classes in the status: their space, and the chunks that are not on theirs yet.
// single-thread: the metad loop.
#pragma once

#include "metad/admin/health/diagnose.h"

namespace lumeofs::metad {

struct LeaderParts;

void gather_classes(const LeaderParts& at, Facts* facts);
void diagnose_classes(const Facts& facts, std::vector<Problem>& found);
// Sorted by name, of the chunkds that are online and not being decommissioned.
std::vector<Json> classes_json(const Facts& facts);

}  // namespace lumeofs::metad

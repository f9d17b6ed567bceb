// SPDX-License-Identifier: Apache-2.0
// The problems of chunks that are lost, short of replicas, moving or waiting for erasure coding.
#pragma once

#include "metad/admin/health/diagnose.h"

namespace lumeofs::metad {

void look_at_chunks(const Facts& facts, std::vector<Problem>& found);
void look_at_conversions(const Facts& facts, std::vector<Problem>& found);

}  // namespace lumeofs::metad

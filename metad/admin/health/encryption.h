// SPDX-License-Identifier: Apache-2.0
// Encryption at rest, from what each daemon reports of its directories in GET /status. A directory
// counts as encrypted only if its daemon has answered the last survey, and has tested it. Pure.
#pragma once

#include "metad/admin/health/diagnose.h"

namespace lumeofs::metad {

// Some server has the setting. Its last report counts, also while it does not respond.
bool requires_encryption(const Facts& facts);
// For GET /cluster/status.
Json encryption_json(const Facts& facts);
void diagnose_encryption(const Facts& facts, std::vector<Problem>& found);

}  // namespace lumeofs::metad

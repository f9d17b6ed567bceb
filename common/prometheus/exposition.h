// SPDX-License-Identifier: Apache-2.0
// The answers of daemons to GET /metrics (common/admin/figures.h), in Prometheus' text format.
// Pure.
#pragma once

#include "common/admin/json.h"

namespace lumeofs {

// `metrics`: the items of one daemon, or of many.
std::string exposition(const std::vector<Json>& metrics);

}  // namespace lumeofs

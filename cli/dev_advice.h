// SPDX-License-Identifier: Apache-2.0
// Adapts the advice of `status` and `doctor` to a local cluster, whose daemons have no systemd
// units. Blocking; single-thread: main.
#pragma once

#include "cli/call.h"

namespace lumeofs::cli {

// The problems, with commands that start daemons by `lumeofs dev start`, and name the directory.
std::vector<Json> with_dev_advice(const Call& call, std::vector<Json> problems);

}  // namespace lumeofs::cli

// SPDX-License-Identifier: Apache-2.0
// Encryption at rest, as the command line shows it. Blocking; single-thread: main.
#pragma once

#include <string>
#include <vector>

#include "cli/arguments.h"
#include "cli/call.h"

namespace lumeofs::cli {

// The line of `lumeofs status`; empty for a cluster that neither requires nor uses encryption.
std::string encryption_text(const Json& status);
// For `lumeofs doctor`, from each daemon's GET /status: its plain swap, keys and logs.
std::vector<Json> encryption_findings(const std::vector<Json>& nodes);
// Warns if the command copies data from a cluster that requires encryption to a plain directory.
void warn_of_plain_target(const Arguments& typed, Call& call);

}  // namespace lumeofs::cli

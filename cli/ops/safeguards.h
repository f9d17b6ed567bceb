// SPDX-License-Identifier: Apache-2.0
// The protections that a cluster lacks against mistakes and disasters, for `lumeofs doctor`.
// Blocking; single-thread: main.
#pragma once

#include "cli/call.h"

namespace lumeofs::cli {

struct MissingSafeguard {
    std::string title;
    const char* impact;
    const char* help;
    std::string command;
};

// Checks the backup schedule, each volume's trash, and the saved copy of the cluster key.
std::vector<MissingSafeguard> missing_safeguards(Call& call);

}  // namespace lumeofs::cli

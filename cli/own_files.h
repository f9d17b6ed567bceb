// SPDX-License-Identifier: Apache-2.0
// Runs the commands that have the option --mine through a mount, as the calling user.
// Blocking; single-thread: main.
#pragma once

#include "cli/arguments.h"

namespace lumeofs::cli {

// It applies with --mine, and in the mount of a cluster for which the caller lacks a key.
// Returns the exit status, or nothing if the command is to ask the cluster itself.
std::optional<int> run_for_own_files(const Arguments& typed);

}  // namespace lumeofs::cli

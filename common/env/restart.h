// SPDX-License-Identifier: Apache-2.0
// A daemon that is told to start again, with the program that is installed by now.
//
// It ends as after SIGTERM. Under systemd its exit status is then kExitRestart, for which the unit
// starts it again. Elsewhere nobody would, so the installed program takes its place in the same
// process. Only a daemon with a process of its own does this: not one of the simulation.
// single-thread: the loop; main before and after it.
#pragma once

#include <functional>

#include "common/base/release.h"
#include "common/base/result.h"
#include "common/env/loop.h"

namespace lumeofs {

inline constexpr int kExitRestart = 75;  // EX_TEMPFAIL

void allow_restart(const std::string& config_file);
// Random for each start; 0 unless a restart is allowed.
uint64_t start_id();
// The file of the running program was replaced or deleted.
bool is_program_replaced();

// For `PROGRAM -formats`, which find_installed() runs if the program was replaced.
void print_formats();
void find_installed(Loop& loop, std::function<void(Result<Release>)> done);
// Has the installed program check the configuration file with which it would start.
void check_installed_config(Loop& loop, std::function<void(Status)> done);

void ask_for_restart();
// After a clean stop: the exit status, unless the process begins anew.
int restart_if_asked(char** argv);

}  // namespace lumeofs

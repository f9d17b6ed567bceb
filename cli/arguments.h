// SPDX-License-Identifier: Apache-2.0
// The command line as plain values. CLI11 reports errors by exceptions: they end here as one line
// and exit status 64. Pure but for the environment variable LUMEOFS_METADS.
#pragma once

#include <string>
#include <vector>

#include "cli/commands.h"

namespace lumeofs::cli {

struct Arguments {
    int exit_status = -1;              // >= 0: there is nothing to run
    std::string text;                  // then: what to print (stdout for 0, else stderr)
    const Command* command = nullptr;  // else
    Json given;                        // as a Call takes it
    std::vector<std::string> metads;   // HOST:PORT; none: those of a local cluster
};

Arguments parse_arguments(const std::vector<std::string>& args);  // without the program's name

}  // namespace lumeofs::cli

// SPDX-License-Identifier: Apache-2.0
// The command line of `lumeofs` as plain values. An error is one line, with exit status 64.
// Pure but for the environment variable LUMEOFS_METADS.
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

// An operand or option of a command.
struct Parameter {
    const Word* word = nullptr;
    std::string name;  // OPERAND or --option
    std::string key;   // in Arguments::given
    bool is_required = false;

    bool is_operand() const { return !name.starts_with("--"); }
    bool is_flag() const { return !is_operand() && name == word->spelled; }
};

std::vector<Parameter> parameters_of(const Command& command);
Arguments parse_arguments(const std::vector<std::string>& args);  // without the program's name
// The inverse, quoted for a shell.
std::string command_line(const Command& command, const Json& given);

}  // namespace lumeofs::cli

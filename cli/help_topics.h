// SPDX-License-Identifier: Apache-2.0
// The headings and examples of `lumeofs --help`, which packaging/man/generate parses, and the
// advice for an unknown command.
#pragma once

#include <string>
#include <string_view>

namespace lumeofs::cli {

// The heading under which a command is listed in the help of its parent.
std::string help_heading(std::string_view command);

// The "Examples:" section of a command's help, including the examples of its subcommands.
// Empty if there are none.
std::string help_examples(std::string_view command);

// The end of the error for a word that is no command: the nearest ones, or where to find them all.
std::string command_advice(std::string_view typed);

}  // namespace lumeofs::cli

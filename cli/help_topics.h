// SPDX-License-Identifier: Apache-2.0
// The headings and examples of `lumeofs --help`. packaging/man/generate parses both.
#pragma once

#include <string>
#include <string_view>

namespace lumeofs::cli {

// The heading under which a command is listed in the help of its parent.
std::string help_heading(std::string_view command);

// The "Examples:" section of a command's help, including the examples of its subcommands.
// Empty if there are none.
std::string help_examples(std::string_view command);

}  // namespace lumeofs::cli

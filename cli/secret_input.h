// SPDX-License-Identifier: Apache-2.0
// Tokens as input of a command. Every user of a host can read a process's arguments, so a token
// should come from standard input. Blocking; single-thread: main.
#pragma once

#include <span>
#include <string>
#include <vector>

namespace lumeofs::cli {

// Returns the arguments, and overwrites every token in the originals, which `ps` shows.
std::vector<std::string> take_arguments(std::span<char*> arguments);

// The trimmed argument or, for "-", the first line of standard input that is not a comment.
// A terminal gets a prompt.
std::string argument_or_input(const std::string& argument);

}  // namespace lumeofs::cli

// SPDX-License-Identifier: Apache-2.0
// THE TABLES of `lumeofs`: its commands, and their options and operands. The parser is made of
// them, and main() runs the row that was found.
#pragma once

#include <span>

#include "cli/call.h"

namespace lumeofs::cli {

struct Command {
    std::string_view name;  // "raft members" is one of the group "raft", which stands before it
    const char* help;
    // Rows of words(); [WORD] may be left out. All take --dir; all but `dev` --metads,
    // --key and --json; those with a path, --from-root.
    const char* takes = "";
    int (*run)(Call&) = nullptr;  // null: only a group

    bool is_local() const { return name.starts_with("dev"); }
    // With the key of this host.
    bool asks() const {
        return !is_local() && name != "init" && name != "join" && name != "sync" &&
               name != "explain" && name != "upgrade mount";
    }
};

struct Word {
    std::string_view spelled;  // OPERAND, --flag, --option=TEXT; =N and =PORT are numbers
    const char* help;
    bool is_path = false;  // in the file system or in a mount; path_meanings.h decides which
};

std::span<const Command> commands();
std::span<const Word> words();

}  // namespace lumeofs::cli

// SPDX-License-Identifier: Apache-2.0
// The command lines of all programs, parsed by CLI11. That library is slow to compile and reports
// by exceptions, so both are confined to command_line.cc. Plain values.
//
//     const CommandLine given = read_command_line(
//         {"tool", "Does a job", {{"FILE", "Its input"}, {"--to=DIR", "Its output"}}}, argc, argv);
//     if (given.exit_status >= 0) return given.exit_status;
//     work(given["FILE"], given["--to"]);
#pragma once

#include <map>
#include <string>
#include <vector>

namespace lumeofs {

struct CommandOption {
    // OPERAND, [OPERAND], [OPERAND]... for several, --flag, --option=KIND, -o=KIND, or
    // "-h,--help" for two names.
    // A long name with one dash, such as -config, is accepted with one or two.
    std::string spelling;
    std::string help = {};       // empty: not listed
    bool takes_boolean = false;  // of a flag: --flag=false counts as its absence
};

struct CommandSyntax {
    std::string name, summary;
    std::vector<CommandOption> options = {};   // with "-h,--help", the caller prints the help
    std::string version = {};                  // for --version; empty: no such flag
    std::string footer = {};                   // of the help
    std::vector<CommandSyntax> commands = {};  // if there are any, one is required
    bool runs_alone = false;                   // unless this is set
    std::string heading = {};                  // under which the help of its parent lists it
};

struct CommandLine {
    int exit_status = -1;  // >= 0: nothing is to be run
    std::string text;      // then: the help, the version or the error
    std::string command;   // "raft members"; after an error, as far as it was recognised
    // By the spelling without brackets and "=KIND". Any option may be repeated.
    std::map<std::string, std::vector<std::string>> values;

    bool has(const std::string& name) const { return values.contains(name); }
    std::vector<std::string> all(const std::string& name) const {
        return has(name) ? values.at(name) : std::vector<std::string>();
    }
    std::string value_or(const std::string& name, const std::string& usual) const {
        return has(name) ? values.at(name).back() : usual;
    }
    std::string operator[](const std::string& name) const { return value_or(name, ""); }
};

// `words` are without the program's name.
CommandLine parse_command_line(const CommandSyntax& syntax, std::vector<std::string> words);
// Also prints the text.
CommandLine read_command_line(const CommandSyntax& syntax, int argc, char** argv);

}  // namespace lumeofs

// SPDX-License-Identifier: Apache-2.0
#include "common/config/command_line.h"

#include <CLI/App.hpp>
#include <CLI/Config.hpp>
#include <CLI/Formatter.hpp>
#include <algorithm>
#include <cstdio>

#include "common/base/text.h"
#include "common/env/daemon.h"

namespace lumeofs {
namespace {

using DeclaredOptions = std::vector<std::pair<std::string, const CLI::Option*>>;

std::string name_of(const CommandOption& option) {
    const std::string& spelling = option.spelling;
    if (spelling.starts_with('[')) return spelling.substr(1, spelling.size() - 2);
    return spelling.substr(0, spelling.find('='));
}

bool is_long_with_one_dash(const std::string& name) {
    return name.size() > 2 && name[0] == '-' && name[1] != '-' && name[2] != ',';
}

void declare(CLI::App& app, const CommandSyntax& syntax, DeclaredOptions* declared) {
    app.footer(syntax.footer);
    for (const CommandOption& option : syntax.options) {
        const std::string name = name_of(option);
        const std::string known = is_long_with_one_dash(name) ? "-" + name : name;
        if (name == "-h,--help") app.set_help_flag();
        CLI::Option* added = nullptr;
        if (!name.starts_with('-')) {
            added = app.add_option(known)->required(name == option.spelling);
        } else if (name == option.spelling) {
            added = app.add_flag(known)->disable_flag_override();
        } else {
            added = app.add_option(known)->type_name(option.spelling.substr(name.size() + 1));
            added->multi_option_policy(CLI::MultiOptionPolicy::TakeAll);
        }
        added->description(option.help);
        if (option.help.empty()) added->group("");
        declared->emplace_back(name, added);
    }
    for (const CommandSyntax& command : syntax.commands)
        declare(*app.add_subcommand(command.name, command.summary), command, declared);
    if (!syntax.commands.empty()) app.require_subcommand(1);
}

// CLI11 would read -config as six short flags.
void double_the_dashes(const CommandSyntax& syntax, std::vector<std::string>* words) {
    for (std::string& word : *words) {
        const std::string name = word.substr(0, word.find('='));
        if (is_long_with_one_dash(name) && std::ranges::count(syntax.options, name, name_of) != 0)
            word.insert(0, 1, '-');
    }
}

}  // namespace

CommandLine parse_command_line(const CommandSyntax& syntax, std::vector<std::string> words) {
    CLI::App app(syntax.summary, syntax.name);
    DeclaredOptions declared;
    declare(app, syntax, &declared);
    if (!syntax.version.empty())
        app.set_version_flag("--version", syntax.name + " " + syntax.version);
    double_the_dashes(syntax, &words);
    std::ranges::reverse(words);  // as CLI11 wants them
    try {
        app.parse(words);
    } catch (const CLI::CallForVersion& asked) {
        return {kExitOk, std::string(asked.what()) + "\n", {}, {}};
    } catch (const CLI::Success&) {
        return {kExitOk, app.help(), {}, {}};
    } catch (const CLI::ParseError& error) {
        // A mistyped word also makes a required one seem absent.
        const std::vector<std::string> unknown = app.remaining(true);
        const std::string what =
            unknown.empty() ? error.what() : "unknown argument '" + unknown[0] + "'";
        return {kExitUsage, escape_controls(what) + " (see " + syntax.name + " --help)", {}, {}};
    }
    CommandLine given;
    for (const CLI::App* command : app.get_subcommands()) given.command = command->get_name();
    for (const auto& [name, option] : declared) {
        if (option->count() != 0) given.values[name] = option->results();
    }
    return given;
}

CommandLine read_command_line(const CommandSyntax& syntax, int argc, char** argv) {
    CommandLine given = parse_command_line(syntax, {argv + std::min(argc, 1), argv + argc});
    if (given.exit_status == kExitOk) std::fputs(given.text.c_str(), stdout);
    if (given.exit_status > kExitOk)
        std::fprintf(stderr, "%s: %s\n", syntax.name.c_str(), given.text.c_str());
    return given;
}

}  // namespace lumeofs

// SPDX-License-Identifier: Apache-2.0
#include "common/config/command_line.h"

#include <absl/strings/str_join.h>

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
    if (spelling.starts_with('[')) return spelling.substr(1, spelling.find(']') - 1);
    return spelling.substr(0, spelling.find('='));
}

bool is_long_with_one_dash(const std::string& name) {
    return name.size() > 2 && name[0] == '-' && name[1] != '-' && name[2] != ',';
}

// CLI11 would split an operand such as "[a,b]" into a and b. No argument has a NUL.
std::string shielded(const std::string& word) {
    return word.starts_with('[') && word.ends_with(']') ? word + '\0' : word;
}
std::string unshielded(const std::string& word) { return word.substr(0, word.find('\0')); }

void declare(CLI::App& app, const CommandSyntax& syntax, DeclaredOptions* declared) {
    app.footer(syntax.footer);
    if (!syntax.heading.empty()) app.group(syntax.heading);
    for (const CommandOption& option : syntax.options) {
        const std::string name = name_of(option);
        const std::string known = is_long_with_one_dash(name) ? "-" + name : name;
        if (name == "-h,--help") app.set_help_flag();
        CLI::Option* added = nullptr;
        if (!name.starts_with('-')) {
            added = app.add_option(known)->required(name == option.spelling);
            if (option.spelling.ends_with("...")) added->expected(1, -1)->allow_extra_args();
        } else if (name == option.spelling) {
            added = app.add_flag_callback(known, [] {});  // which checks that a value is boolean
            added->disable_flag_override(!option.takes_boolean);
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
    if (!syntax.commands.empty()) app.require_subcommand(syntax.runs_alone ? 0U : 1U, 1);
}

// CLI11 would read -config as six short flags.
void double_the_dashes(const CommandSyntax& syntax, std::vector<std::string>* words) {
    for (std::string& word : *words) {
        const std::string name = word.substr(0, word.find('='));
        if (is_long_with_one_dash(name) && std::ranges::count(syntax.options, name, name_of) != 0)
            word.insert(0, 1, '-');
    }
}

// The command that was given, after the groups that contain it.
std::vector<const CLI::App*> commands_given(const CLI::App& app) {
    std::vector<const CLI::App*> path;
    for (const CLI::App* at = &app; !at->get_subcommands().empty();)
        path.push_back(at = at->get_subcommands()[0]);
    return path;
}

std::string names_of(const std::vector<const CLI::App*>& commands, const char* separator) {
    const auto append = [](std::string* text, const CLI::App* one) { *text += one->get_name(); };
    return absl::StrJoin(commands, separator, append);
}

// A mistyped word also makes a required one seem absent, so it is reported first.
std::string describe_error(const CLI::App& app, const CLI::ParseError& error) {
    std::vector<std::string> unknown = app.remaining(true);
    std::erase(unknown, "--");
    if (unknown.empty()) return error.what();
    const std::string word = unshielded(unknown[0]);
    const std::vector<const CLI::App*> path = commands_given(app);
    const CLI::App& last = path.empty() ? app : *path.back();
    const std::string known = names_of(last.get_subcommands({}), ", ");
    if (word.starts_with('-') || known.empty()) return "unknown argument '" + word + "'";
    return "unknown command '" + word + "'; try " + known;
}

}  // namespace

CommandLine parse_command_line(const CommandSyntax& syntax, std::vector<std::string> words) {
    CLI::App app(syntax.summary, syntax.name);
    DeclaredOptions declared;
    declare(app, syntax, &declared);
    if (!syntax.version.empty())
        app.set_version_flag("--version", syntax.name + " " + syntax.version);
    double_the_dashes(syntax, &words);
    std::ranges::transform(words, words.begin(), shielded);
    std::ranges::reverse(words);  // as CLI11 wants them
    try {
        app.parse(words);
    } catch (const CLI::CallForVersion& asked) {
        return {kExitOk, std::string(asked.what()) + "\n", {}, {}};
    } catch (const CLI::Success&) {
        return {kExitOk, app.help(), {}, {}};
    } catch (const CLI::ParseError& error) {
        const std::string command = names_of(commands_given(app), " ");
        const std::string help = syntax.name + (command.empty() ? "" : " " + command) + " --help";
        const std::string text = escape_controls(describe_error(app, error));
        return {kExitUsage, text + " (see " + help + ")", command, {}};
    }
    CommandLine given;
    given.command = names_of(commands_given(app), " ");
    for (const auto& [name, option] : declared) {
        const bool is_flag = option->get_expected_max() == 0;
        if (is_flag && option->count() != 0 && !option->as<bool>()) continue;
        for (const std::string& value : option->results())
            given.values[name].push_back(unshielded(value));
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

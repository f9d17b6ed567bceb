// SPDX-License-Identifier: Apache-2.0
#include "cli/arguments.h"

#include <CLI/CLI.hpp>
#include <algorithm>
#include <cstdlib>

#include <sstream>
#include "cli/help_topics.h"
#include "common/base/text.h"
#include "common/base/version.h"
#include "common/base/words.h"
#include "common/config/addresses.h"
#include "common/env/daemon.h"

namespace lumeofs::cli {
namespace {

Parameter parameter_of(std::string spelled) {
    const bool optional = spelled.starts_with('[');
    if (optional) spelled = spelled.substr(1, spelled.size() - 2);
    const auto word = std::ranges::find(words(), spelled, &Word::spelled);
    LFS_ASSERT(word != words().end());
    const bool operand = !spelled.starts_with("--");
    const std::string name = spelled.substr(0, spelled.find('='));
    std::string key = name.substr(operand ? 0 : 2);
    for (char& c : key) c = c == '-' ? '_' : static_cast<char>(std::tolower(c));
    return {&*word, name, key, operand && !optional};
}

// CLI11 would split a name such as "[a,b]" into the operands a and b. No argument has a NUL.
std::string shielded(const std::string& word) {
    return word.starts_with('[') && word.ends_with(']') ? word + '\0' : word;
}
std::string unshielded(const std::string& word) { return word.substr(0, word.find('\0')); }

void add_parameter(CLI::App& parser, const Parameter& parameter, Json& given) {
    const std::string &name = parameter.name, &key = parameter.key;
    const bool operand = parameter.is_operand();
    if (parameter.is_flag()) {
        parser.add_flag_callback(
            key == "recursive" ? "-r,-R," + name : name,
            [key, &given] { given.set(key, true); },
            parameter.word->help);
        return;
    }
    if (key == "more") {
        const auto keep_all = [&given](const std::vector<std::string>& values) {
            std::vector<Json> paths(values.size());
            std::ranges::transform(values, paths.begin(), unshielded);
            given.set("more", paths);
        };
        parser.add_option_function<std::vector<std::string>>(name, keep_all, parameter.word->help)
            ->type_name("");
        return;
    }
    const auto keep = [key, operand, &given](const std::string& value) {
        given.set(key, unshielded(value));
        if (operand && given["*"].is_null()) given.set("*", given[key]);
    };
    const std::string kind(operand ? "" : parameter.word->spelled.substr(name.size() + 1));
    CLI::Option* option = parser.add_option_function<std::string>(name, keep, parameter.word->help);
    option->type_name(kind)->required(parameter.is_required);
    if (kind != "N" && kind != "PORT") return;
    option->check([most = kind == "N" ? UINT32_MAX : UINT16_MAX](const std::string& value) {
        if (parse_number(value).value_or(UINT64_MAX) <= most) return std::string();
        return "a whole number up to " + std::to_string(most) + " is expected, not '" + value + "'";
    });
}

// The command that was given is remembered; a command within a group before its group.
void add_commands(CLI::App& app, Arguments* out) {
    for (const Command& command : commands()) {
        const size_t space = command.name.find(' ');
        const bool grouped = space != std::string_view::npos;
        CLI::App* group =
            grouped ? app.get_subcommand(std::string(command.name.substr(0, space))) : &app;
        const std::string name(grouped ? command.name.substr(space + 1) : command.name);
        CLI::App* parser = group->add_subcommand(name, command.help);
        parser->group(help_heading(command.name))->footer(help_examples(command.name));
        // Only when it is named: the words of all commands would take a third of a short run.
        parser->preparse_callback([=, &command](size_t) {
            for (const Parameter& one : parameters_of(command))
                add_parameter(*parser, one, out->given);
        });
        if (command.run == nullptr) parser->require_subcommand(1);
        parser->callback([out, &command] {
            if (out->command == nullptr) out->command = &command;
        });
    }
}

// The error for a word that is not a subcommand of `parser`; empty if the mistake is another one.
std::string unknown_subcommand(const CLI::App& parser) {
    const std::vector<std::string> extra = parser.remaining();
    if (extra.empty() || extra[0].starts_with('-')) return "";
    std::string known;
    for (const CLI::App* one : parser.get_subcommands({}))
        known.append(known.empty() ? "" : ", ").append(one->get_name());
    return known.empty() ? "" : "unknown command '" + extra[0] + "'; try " + known;
}

}  // namespace

std::vector<Parameter> parameters_of(const Command& command) {
    std::vector<Parameter> all;
    if (command.run == nullptr) return all;
    const auto add = [&all](const char* list) {
        std::istringstream takes(list);
        for (std::string word; takes >> word;) all.push_back(parameter_of(word));
    };
    add(command.takes);
    if (std::ranges::any_of(all, [](const Parameter& one) { return one.word->is_path; }))
        add("--from-root");
    add(command.is_local() ? "--dir=DIR" : "--metads=LIST --dir=DIR --key=FILE --json");
    return all;
}

std::string command_line(const Command& command, const Json& given) {
    std::string operands, options;
    bool needs_separator = false;
    for (const Parameter& one : parameters_of(command)) {
        if (given[one.key].is_null()) continue;
        const std::string value = given[one.key].text();
        if (one.is_operand()) {
            operands.append(" ").append(shell_word(value));
            needs_separator |= value.starts_with('-');
        } else {
            options.append(" ").append(one.name);
            if (!one.is_flag()) options.append(" ").append(shell_word(value));
        }
    }
    return std::string("lumeofs ").append(command.name) +
           (needs_separator ? options + " --" + operands : operands + options);
}

Arguments parse_arguments(const std::vector<std::string>& args) {
    Arguments out;
    CLI::App app("Administer a LumeoFS cluster, work with its files, or run a local test cluster",
                 "lumeofs");
    app.set_version_flag("--version", std::string("lumeofs ") + project_version());
    app.require_subcommand(1);
    add_commands(app, &out);
    app.footer("Run `lumeofs COMMAND --help` for options and examples.");
    std::vector<std::string> reversed(args.rbegin(), args.rend());  // as CLI11 wants it
    if (args.size() > 1 && args[0] == "--json") {                   // it belongs to the command
        reversed.pop_back();
        const auto dashes = std::ranges::find(reversed, "--");
        reversed.insert(dashes == reversed.end() ? reversed.begin() : dashes + 1, "--json");
    }
    std::ranges::transform(reversed, reversed.begin(), shielded);
    try {
        app.parse(reversed);
    } catch (const CLI::CallForVersion& asked) {
        out.exit_status = kExitOk;
        out.text = std::string(asked.what()) + "\n";
    } catch (const CLI::Success&) {
        out.exit_status = kExitOk;
        out.text = app.help();
    } catch (const CLI::ParseError& error) {
        const bool unknown =
            !args.empty() && args[0][0] != '-' &&
            app.get_subcommands([&](CLI::App* one) { return one->check_name(args[0]); }).empty();
        const bool early = !args.empty() && (args[0] == "--dir" || args[0] == "--metads");
        std::string what = unknown ? "unknown command '" + args[0] + "'" : error.what();
        if (early) what = args[0] + " must follow the command: lumeofs status " + args[0] + " …";
        out.exit_status = kExitUsage;
        std::string reached;
        for (const CLI::App* at = &app; !at->get_subcommands().empty();) {
            at = at->get_subcommands()[0];
            reached += " " + at->get_name();
            if (const std::string hint = unknown_subcommand(*at); !hint.empty()) what = hint;
        }
        out.text = "lumeofs: " + escape_controls(what) + " (see lumeofs" + reached + " --help)\n";
    }
    if (out.exit_status >= 0 || out.command->is_local()) return out;
    std::string metads = out.given["metads"].text();
    if (metads.empty() && out.given["dir"].is_null()) {
        if (const char* known = std::getenv("LUMEOFS_METADS")) metads = known;
    }
    if (metads.empty()) return out;
    if (const auto parsed = parse_metads(metads)) {
        out.metads = *parsed;
    } else {
        out.exit_status = kExitUsage;
        out.text = "lumeofs: --metads '" + escape_controls(metads) +
                   "': " + std::string(parsed.status().text()) +
                   "; HOST:PORT,HOST:PORT… is expected\n";
    }
    return out;
}

}  // namespace lumeofs::cli

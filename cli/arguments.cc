// SPDX-License-Identifier: Apache-2.0
#include "cli/arguments.h"

#include <absl/strings/str_split.h>

#include <algorithm>
#include <cstdlib>

#include "cli/format.h"
#include "cli/help_topics.h"
#include "common/base/text.h"
#include "common/base/version.h"
#include "common/base/words.h"
#include "common/config/addresses.h"
#include "common/config/command_line.h"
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

const Command* find_command(std::string_view name) {
    const auto found = std::ranges::find(commands(), name, &Command::name);
    return found == commands().end() ? nullptr : &*found;
}

// Its key in CommandLine::values.
std::string parser_name(const Parameter& parameter) {
    return parameter.key == "recursive" ? "-r,-R," + parameter.name : parameter.name;
}

std::string spelling_of(const Parameter& parameter) {
    if (parameter.is_flag()) return parser_name(parameter);
    if (!parameter.is_operand() || parameter.is_required)
        return std::string(parameter.word->spelled);
    return "[" + parameter.name + (parameter.key == "more" ? "]..." : "]");
}

// Only the group that is `named` is complete: all commands would take a third of a short run.
CommandSyntax syntax_for(std::string_view named) {
    CommandSyntax all{
        .name = "lumeofs",
        .summary = "Administer a LumeoFS cluster, work with its files, or run a local test cluster",
        .version = project_version(),
        .footer = "Run `lumeofs COMMAND --help` for options and examples."};
    for (const Command& command : commands()) {
        const size_t space = command.name.find(' ');
        const bool is_grouped = space != std::string_view::npos;
        const bool is_named = command.name.substr(0, space) == named;
        if (is_grouped && !is_named) continue;
        CommandSyntax one{.name = std::string(command.name.substr(is_grouped ? space + 1 : 0)),
                          .summary = command.help,
                          .runs_alone = command.run != nullptr,
                          .heading = help_heading(command.name)};
        if (is_named) {
            one.footer = help_examples(command.name);
            for (const Parameter& parameter : parameters_of(command))
                one.options.push_back(
                    {spelling_of(parameter), parameter.word->help, parameter.is_flag()});
        }
        (is_grouped ? all.commands.back() : all).commands.push_back(std::move(one));
    }
    return all;
}

Status check_number(const Parameter& parameter, const std::string& value) {
    const std::string_view spelled = parameter.word->spelled;
    if (!spelled.ends_with("=N") && !spelled.ends_with("=PORT")) return ok_status();
    const uint64_t most = spelled.ends_with("=N") ? UINT32_MAX : UINT16_MAX;
    if (parse_number(value).value_or(UINT64_MAX) <= most) return ok_status();
    return Status(
        Errc::inval,
        format("{}: a whole number up to {} is expected, not '{}'", parameter.name, most, value));
}

Status take_values(const Command& command, const CommandLine& line, Json* given) {
    for (const Parameter& parameter : parameters_of(command)) {
        const std::vector<std::string> values = line.all(parser_name(parameter));
        if (values.empty()) continue;
        if (parameter.is_flag()) {
            given->set(parameter.key, true);
        } else if (parameter.key == "more") {
            given->set(parameter.key, std::vector<Json>(values.begin(), values.end()));
        } else if (values.size() > 1) {
            return Status(Errc::inval, parameter.name + " is given more than once");
        } else {
            LFS_TRY(check_number(parameter, values[0]));
            given->set(parameter.key, values[0]);
            if (parameter.is_operand() && (*given)["*"].is_null()) given->set("*", values[0]);
        }
    }
    return ok_status();
}

Arguments usage_error(const std::string& text) {
    return {kExitUsage, "lumeofs: " + escape_controls(text) + "\n", nullptr, {}, {}};
}

Arguments parse_words(std::vector<std::string> args) {
    if (args.size() > 1 && args[0] == "--json") {  // it belongs to the command
        args.erase(args.begin());
        args.insert(std::ranges::find(args, "--"), "--json");
    }
    const std::string first = args.empty() ? "--" : args[0];
    if (first == "--dir" || first == "--metads" || first == "--key") {
        return usage_error(format(
            "{0} must follow the command: lumeofs status {0} … (see lumeofs --help)", first));
    }
    const auto is_operand = [](const std::string& word) { return !word.starts_with('-'); };
    const auto named = std::ranges::find_if(args, is_operand);
    const std::string name = named == args.end() ? "" : *named;
    const Command* group = name.find(' ') == name.npos ? find_command(name) : nullptr;
    if (group == nullptr && is_operand(first))
        return usage_error(format("unknown command '{}'{}", name, command_advice(name)));

    const CommandLine line = parse_command_line(syntax_for(name), args);
    if (line.exit_status > kExitOk) return usage_error(line.text);
    Arguments out{line.exit_status, line.text, nullptr, {}, {}};
    if (line.exit_status == kExitOk) return out;
    out.command = find_command(line.command);
    // An option of a group may stand before its subcommand.
    for (const Command* command : {out.command, group}) {
        const Status taken = take_values(*command, line, &out.given);
        if (!taken.is_ok())
            return usage_error(format("{} (see lumeofs {} --help)", taken.text(), line.command));
    }
    return out;
}

}  // namespace

std::vector<Parameter> parameters_of(const Command& command) {
    std::vector<Parameter> all;
    if (command.run == nullptr) return all;
    const auto add = [&all](const char* list) {
        for (const absl::string_view word : absl::StrSplit(list, ' ', absl::SkipEmpty()))
            all.push_back(parameter_of(std::string(word)));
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
    Arguments out = parse_words(args);
    if (out.exit_status >= 0 || out.command->is_local()) return out;
    std::string metads = out.given["metads"].text();
    if (metads.empty() && out.given["dir"].is_null()) {
        if (const char* known = std::getenv("LUMEOFS_METADS")) metads = known;
    }
    if (metads.empty()) return out;
    const auto parsed = parse_metads(metads);
    if (!parsed) {
        return usage_error(format(
            "--metads '{}': {}; HOST:PORT,HOST:PORT… is expected", metads, parsed.status().text()));
    }
    out.metads = *parsed;
    return out;
}

}  // namespace lumeofs::cli

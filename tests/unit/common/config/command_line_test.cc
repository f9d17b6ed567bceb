// SPDX-License-Identifier: Apache-2.0
#include "common/config/command_line.h"

#include <doctest/doctest.h>

namespace lumeofs {
namespace {

using Words = std::vector<std::string>;

CommandLine parse_server_line(const Words& words) {
    return parse_command_line(
        {"server", "Serves", {{"-config=FILE", "Its file"}, {"-check-config"}, {"[HOST]"}}, "7"},
        words);
}

CommandLine parse_tool_line(const Words& words) {
    const CommandSyntax restore{"restore", "Restores", {{"SOURCE"}, {"--to=DIR"}, {"--lost"}}};
    return parse_command_line({"tool", "", {}, "", "", {restore, {"check", "", {{"SOURCE"}}}}},
                              words);
}

}  // namespace

TEST_CASE("a long option with one dash also takes two, and a value after =") {
    for (const Words& words : std::vector<Words>{
             {"-config", "a=b"}, {"--config", "a=b"}, {"-config=a=b"}, {"--config=a=b"}}) {
        const CommandLine given = parse_server_line(words);
        CHECK(given.exit_status == -1);
        CHECK(given["-config"] == "a=b");
        CHECK(!given.has("-check-config"));
    }
    const CommandLine given =
        parse_server_line({"-config", "[a,b]", "[::1]", "-check-config", "-config", "-x"});
    CHECK(given.all("-config") == Words{"[a,b]", "-x"});
    CHECK(given["-config"] == "-x");
    CHECK(given["HOST"] == "[::1]");
    CHECK(given.has("-check-config"));
}

TEST_CASE("help, version and mistakes leave nothing to run") {
    CHECK(parse_server_line({"--version"}).text == "server 7\n");
    CHECK(parse_server_line({"-h"}).exit_status == 0);
    CHECK(parse_tool_line({"restore", "--help"}).text.find("Restores") == 0);
    CHECK(parse_server_line({"--colour\x1b"}).text ==
          "unknown argument '--colour\\x1b' (see server --help)");
    CHECK(parse_server_line({"-config"}).exit_status == 64);
    CHECK(parse_server_line({"a", "b"}).exit_status == 64);
    for (const Words& words : std::vector<Words>{{},
                                                 {"other", "a"},
                                                 {"restore"},
                                                 {"check", "a", "--lost"},
                                                 {"restore", "a", "--lost=false"}})
        CHECK(parse_tool_line(words).exit_status == 64);
}

TEST_CASE("an operand may be named like a command") {
    const CommandLine given = parse_tool_line({"restore", "--lost", "check", "--to", "check"});
    CHECK(given.command == "restore");
    CHECK(given["SOURCE"] == "check");
    CHECK(given["--to"] == "check");
    CHECK(given.has("--lost"));
}

}  // namespace lumeofs

// SPDX-License-Identifier: Apache-2.0
#include "cli/arguments.h"

#include <doctest/doctest.h>

#include <cstdlib>
#include <sstream>

using namespace lumeofs;
using namespace lumeofs::cli;

// The words of a command are looked at only when it is named.
TEST_CASE("each command has its help") {
    for (const Command& command : commands()) {
        const std::string name(command.name);
        std::vector<std::string> args{name.substr(0, name.find(' ')), "--help"};
        if (args[0] != name) args.insert(args.begin() + 1, name.substr(name.find(' ') + 1));
        const Arguments parsed = parse_arguments(args);
        CHECK(parsed.exit_status == 0);
        CHECK((parsed.text.find("--dir") != std::string::npos) == (command.run != nullptr));
    }
}

TEST_CASE("the main help lists every command under a topic") {
    const std::string help = parse_arguments({"--help"}).text;
    CHECK(help.find("\nCluster health:\n  status ") != std::string::npos);
    CHECK(help.find("Subcommands:") == std::string::npos);
}

TEST_CASE("every example in the help is a valid use of its command") {
    size_t examples = 0;
    for (const Command& command : commands()) {
        if (command.name.find(' ') != std::string_view::npos) continue;
        std::istringstream help(parse_arguments({std::string(command.name), "--help"}).text);
        for (std::string line; std::getline(help, line);) {
            if (!line.starts_with("  lumeofs ")) continue;
            CAPTURE(line);
            std::istringstream typed(line.substr(10));
            std::vector<std::string> args;
            for (std::string word; typed >> word;) args.push_back(word);
            const Arguments parsed = parse_arguments(args);
            REQUIRE(parsed.exit_status == -1);
            CHECK(parsed.command->name.starts_with(command.name));
            ++examples;
        }
    }
    CHECK(examples > 30);
}

TEST_CASE("an unknown subcommand is named, with the valid ones") {
    const Arguments parsed = parse_arguments({"snapshot", "revert", "/home", "s1"});
    CHECK(parsed.exit_status == 64);
    CHECK(parsed.text ==
          "lumeofs: unknown command 'revert'; try list, create, lock, delete, rename, diff, "
          "schedule, rollback (see lumeofs snapshot --help)\n");
    CHECK(parse_arguments({"dev", "begin"})
              .text.starts_with("lumeofs: unknown command 'begin'; try up, "));
}

TEST_CASE("an unknown command names the nearest one") {
    const std::pair<std::string, std::string> cases[] = {
        {"du", "dirstat"},
        {"fsck", "verify"},
        {"help", "--help"},
        {"metads", "nodes"},
        {"chunkds", "nodes"},
        {"log", "events"},
        {"logs", "events"},
        {"stauts", "status"},
        {"snapshots", "snapshot"},
        {"restore", "trash restore` or `lumeofs backup restore"}};
    for (const auto& [typed, meant] : cases) {
        const Arguments parsed = parse_arguments({typed, "/dir"});
        CHECK(parsed.exit_status == 64);
        CHECK(parsed.text ==
              "lumeofs: unknown command '" + typed + "'; did you mean `lumeofs " + meant + "`?\n");
    }
    for (const std::string typed : {"nonsense", "xy", ""})
        CHECK(parse_arguments({typed}).text.ends_with("'" + typed + "' (see lumeofs --help)\n"));
    for (const std::string typed : {"mount", "umount", "unmount"})
        CHECK(parse_arguments({typed}).text.ends_with("umount(8); see docs/MOUNTING.md\n"));
}

TEST_CASE("operands keep their brackets, and may be named like commands") {
    const Json given = parse_arguments({"rm", "-r", "[a,b]", "--", "[c,d]", "status", "-x"}).given;
    CHECK(given["recursive"].flag());
    CHECK(given["remote"].text() == "[a,b]");
    CHECK(given["more"].compact() == R"(["[c,d]","status","-x"])");
    CHECK(parse_arguments({"trash", "list", "time"}).given["remote"].text() == "time");
    CHECK(parse_arguments({"raft", "--volume", "v", "transfer"}).given["volume"].text() == "v");
}

TEST_CASE("a flag takes a boolean value, and the last one counts") {
    for (const char* off : {"--anyway=false", "--anyway=0", "--anyway=no"}) {
        const Arguments parsed = parse_arguments({"upgrade", "--anyway", off});
        CHECK(parsed.exit_status == -1);
        CHECK(parsed.given["anyway"].is_null());
    }
    for (const char* on : {"--anyway", "--anyway=true", "--anyway=1"})
        CHECK(parse_arguments({"upgrade", on}).given["anyway"].flag());
    CHECK(parse_arguments({"upgrade", "--anyway=perhaps"}).exit_status == 64);
}

TEST_CASE("a command with its options") {
    const Arguments up = parse_arguments({"dev", "up", "--chunkds", "5", "--dir", "/x"});
    CHECK(up.exit_status == -1);
    CHECK(up.command->name == "dev up");
    CHECK(up.given["chunkds"].number() == 5);
    CHECK(up.given["metads"].is_null());
    CHECK(up.given["dir"].text() == "/x");
    const Arguments info = parse_arguments({"file", "info", "/a b", "--json"});
    CHECK(info.command->name == "file info");
    CHECK(info.given["file"].text() == "/a b");
    CHECK(info.given["json"].flag());
    CHECK(parse_arguments({"raft"}).command->name == "raft");
    CHECK(parse_arguments({"raft", "members"}).command->name == "raft members");
    const Arguments readmit = parse_arguments({"raft", "readmit", "2"});
    CHECK(readmit.command->name == "raft readmit");
    CHECK(readmit.given["node"].number() == 2);
    CHECK(parse_arguments({"chunk", "77"}).given["chunk"].number() == 77);
    const Arguments verify = parse_arguments({"verify", "here", "/there"});
    CHECK(verify.command->name == "verify");
    CHECK(verify.given["file"].text() == "here");
    CHECK(verify.given["remote"].text() == "/there");
}

TEST_CASE("wrong arguments give one line and status 64") {
    const std::vector<std::vector<std::string>> wrong = {{},
                                                         {"nonsense"},
                                                         {"dev"},
                                                         {"dev", "up", "--metads", "x"},
                                                         {"dev", "up", "--base-port", "70000"},
                                                         {"dev", "start"},
                                                         {"raft", "readmit"},
                                                         {"upload"},
                                                         {"ls", "--volume", "a", "--volume", "b"},
                                                         {"status", "--metads", "h:0"}};
    for (const auto& args : wrong) {
        const Arguments out = parse_arguments(args);
        CHECK(out.exit_status == 64);
        CHECK(out.text.find('\n') == out.text.size() - 1);
    }
    CHECK(parse_arguments({"stauts"}).text.find("'stauts'") != std::string::npos);
    CHECK(parse_arguments({"--help"}).exit_status == 0);
}

TEST_CASE("arguments keep their bytes through JSON, and --json may come first") {
    const Json given = parse_arguments({"--json", "rm", "caf\xe9"}).given;
    CHECK(given["json"].flag());
    CHECK(Json::parse(given.compact())["remote"].text() == "caf\xe9");
}

TEST_CASE("addresses of metads") {
    setenv("LUMEOFS_METADS", "e1,e2:1", 1);
    CHECK(parse_arguments({"status"}).metads == std::vector<std::string>{"e1:9100", "e2:1"});
    CHECK(parse_arguments({"status", "--metads", "h"}).metads ==
          std::vector<std::string>{"h:9100"});
    CHECK(parse_arguments({"status", "--dir", "/d"}).metads.empty());
    unsetenv("LUMEOFS_METADS");
    CHECK(parse_arguments({"status"}).metads.empty());
    for (const char* bad : {",", "h:", ":1", "h:65536", "h:1x", "h,"}) {
        CHECK(parse_arguments({"status", "--metads", bad}).exit_status == 64);
    }
}

TEST_CASE("what is typed fills a route, and cannot choose another one") {
    const Arguments typed = parse_arguments({"node", "remove", "a/maintenance", "--lost"});
    const ApiRequest request = Call(typed.given, {"h:1"}).request("DELETE /nodes/* lost chunks");
    CHECK(request.path == "/nodes/a?maintenance");
    CHECK(request.arguments.compact() == R"({"lost":true})");
}

// SPDX-License-Identifier: Apache-2.0
// Paths outside a mount need no cluster. tests/system/input covers those that lead into one.
#include "cli/path_meanings.h"

#include <doctest/doctest.h>

#include <cstdlib>
#include <fstream>
#include <set>
#include <sstream>

#include "cli/path_walk.h"

using namespace lumeofs;
using namespace lumeofs::cli;

namespace {

// The working directory, with the file `notes` and the directory `docs`.
class LocalDirectory {
public:
    LocalDirectory() {
        std::string name = std::filesystem::temp_directory_path() / "lumeofs-paths-XXXXXX";
        REQUIRE(mkdtemp(name.data()) != nullptr);
        path = std::filesystem::canonical(name);
        std::filesystem::current_path(path);
        std::filesystem::create_directory("docs");
        std::ofstream("notes") << "local";
    }
    ~LocalDirectory() {
        std::error_code error;
        std::filesystem::current_path(before_, error);
        std::filesystem::remove_all(path, error);
    }

    HostPath path;

private:
    const HostPath before_ = std::filesystem::current_path();
};

// '' is an empty word.
Arguments parse_line(const std::string& line) {
    std::istringstream typed(line);
    std::vector<std::string> args;
    for (std::string word; typed >> word;) args.push_back(word == "''" ? "" : word);
    Arguments parsed = parse_arguments({args.begin() + 1, args.end()});
    REQUIRE_MESSAGE(parsed.exit_status == -1, parsed.text);
    return parsed;
}

std::vector<PathMeaning> meanings_of(const std::string& line) {
    std::vector<PathMeaning> meanings;
    const bool is_accepted = resolve_paths(parse_line(line), &meanings).is_ok();
    CHECK(is_accepted == meanings.empty());
    return meanings;
}

}  // namespace

TEST_CASE("outside a mount, only commands that leave the cluster unchanged take . for its root") {
    const LocalDirectory local;
    std::set<std::string> accepting;
    for (const Command& command : commands()) {
        Json given = Json::object();
        for (const Parameter& one : parameters_of(command)) {
            if (one.word->is_path) {
                given.set(one.key, ".");
            } else if (one.is_operand() || one.key == "every") {
                given.set(one.key, "x");
            }
        }
        if (given.compact().find("\".\"") == std::string::npos) continue;
        const std::string line = command_line(command, given);
        CAPTURE(line);
        const std::vector<PathMeaning> meanings = meanings_of(line);
        if (meanings.empty()) {
            accepting.emplace(command.name);
            continue;
        }
        REQUIRE(meanings.size() == 2);
        CHECK(meanings[0].description.find(local.path.string()) != std::string::npos);
        CHECK(meanings[0].command.empty());
        CHECK(parse_line(meanings[1].command).command == &command);
        CHECK(meanings_of(meanings[1].command).empty());
    }
    CHECK(accepting == std::set<std::string>{"backup extract",
                                             "cat",
                                             "changes list",
                                             "client locks",
                                             "dirstat",
                                             "download",
                                             "file info",
                                             "largest",
                                             "ls",
                                             "policy get",
                                             "quota list",
                                             "quota report",
                                             "snapshot diff",
                                             "snapshot list",
                                             "trash list",
                                             "verify",
                                             "versions"});
}

TEST_CASE(
    "a relative path outside a mount starts at the root unless the user may mean a local file") {
    const LocalDirectory local;
    for (const char* line : {"rm absent",
                             "upload notes absent/notes",
                             "upload notes notes",
                             "upload notes .",
                             "upload notes",
                             "upload -r docs/ .",
                             "download notes",
                             "clone -r absent other",
                             "trash time docs",
                             "snapshot schedule docs",
                             "rm -r /tmp",
                             "rm -r docs --from-root"}) {
        CAPTURE(line);
        CHECK(meanings_of(std::string("lumeofs ") + line).empty());
    }
    for (const char* line : {"rm notes",
                             "rm docs/absent",
                             "rm ../absent",
                             "upload notes docs",
                             "clone absent docs/new",
                             "rm -r absent",
                             "chown -R 7 absent",
                             "trash purge absent",
                             "snapshot rollback absent s",
                             "snapshot schedule docs --end"}) {
        CAPTURE(line);
        CHECK(meanings_of(std::string("lumeofs ") + line).size() == 2);
    }
    CHECK(meanings_of("lumeofs chown -R 7 ./docs --volume v").at(1).command ==
          "lumeofs chown 7 /docs --recursive --volume v --from-root");
    const std::string dashed = meanings_of("lumeofs snapshot create -- docs -s").at(1).command;
    CHECK(parse_line(dashed).given["snapshot"].text() == "-s");
}

TEST_CASE("an empty value does not select the root or the default volume for a change") {
    for (const char* line : {"upload f ''",
                             "clone /a ''",
                             "token create --export ''",
                             "rm -r /a --volume ''",
                             "trash purge /a --metads ''",
                             "chown -R 7 '' --from-root"}) {
        CAPTURE(line);
        std::vector<PathMeaning> meanings;
        const Status refused =
            resolve_paths(parse_line(std::string("lumeofs ") + line), &meanings).status();
        CHECK(refused.text().ends_with(" is empty"));
    }
}

TEST_CASE("the way into a mount follows links, and ends in a loop") {
    const LocalDirectory local;
    const std::string point = local.path / "docs";
    const std::vector<HostMount> table{{1, 0, 0, point, kMountType, "host", ""}};
    std::filesystem::create_symlink("docs/inner", "first");
    std::filesystem::create_symlink(local.path / "first", "second");
    std::filesystem::create_symlink("loop", "loop");

    const PathWalk through = walk_to_mount(table, local.path, "./second/file");
    CHECK(through.mount == table.data());
    CHECK(through.entry.string() == "./second");
    CHECK(through.end.string() == point + "/inner/file");
    CHECK(!through.ends_at_link);
    CHECK(walk_to_mount(table, local.path, "second/").ends_at_link);
    CHECK(!walk_to_mount(table, local.path, "docs").ends_at_link);
    CHECK(walk_to_mount(table, local.path, "loop/file").mount == nullptr);
    CHECK(walk_to_mount(table, local.path, "docs2").mount == nullptr);

    const std::vector<HostMount> remote{{0, 2, 0, local.path, "nfs4", "host:/", ""}, table[0]};
    CHECK(walk_to_mount(remote, local.path, "first").mount == &remote[1]);
    CHECK(walk_to_mount(remote, local.path, "first", false).mount == nullptr);
}

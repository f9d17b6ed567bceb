// SPDX-License-Identifier: Apache-2.0
// The control groups of callers, on this kernel.
#include <doctest/doctest.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include <csignal>
#include <cstdlib>
#include <filesystem>

#include "client/base/types.h"
#include "common/env/await.h"
#include "fuse/callers/control_groups.h"
#include "fuse/callers/group_lookup.h"

namespace lumeofs::fusefs {
namespace {

constexpr uid_t kAuthorUid = 61'001;

// A new child of our control group. `directory` is empty if this machine allows none.
struct TestGroup {
    TestGroup() {
        for (const HostMount& mount : read_mount_table()) {
            auto ours = group_directory(mount, group_path_of(getpid()).value_or(""));
            if (mount.type != "cgroup2" || !ours || geteuid() != 0) continue;
            if (mkdtemp(ours->append("lumeofs-XXXXXX").data()) != nullptr) directory = *ours;
            break;
        }
    }
    ~TestGroup() { rmdir(directory.c_str()); }
    TestGroup(const TestGroup&) = delete;
    TestGroup& operator=(const TestGroup&) = delete;

    uint64_t id() const {
        struct stat found = {};
        return stat(directory.c_str(), &found) == 0 ? found.st_ino : 0;
    }
    std::string directory;
};

bool can_make_groups() { return !TestGroup().directory.empty(); }

// A process of that user in that group. It only waits.
struct GroupMember {
    GroupMember(const TestGroup& group, uid_t uid) {
        int ends[2];
        REQUIRE(pipe(ends) == 0);
        const OwnedFd from(ends[0]), to(ends[1]);
        const OwnedFd members(open((group.directory + "/cgroup.procs").c_str(), O_WRONLY));
        pid = fork();
        if (pid == 0) {
            const bool is_in = setpgid(0, 0) == 0 && write(members.get(), "0", 1) == 1 &&
                               setresuid(uid, uid, uid) == 0;
            _exit(write(to.get(), &is_in, 1) == 1 ? pause() : 1);
        }
        bool is_in = false;
        REQUIRE((read(from.get(), &is_in, 1) == 1 && is_in));
    }
    ~GroupMember() {
        while (kill(-pid, SIGKILL) == 0) waitpid(-pid, nullptr, 0);
    }
    GroupMember(const GroupMember&) = delete;
    GroupMember& operator=(const GroupMember&) = delete;

    pid_t pid = 0;
};

struct Authors {
    ~Authors() { loop.stop(); }

    uint64_t find_group(pid_t thread) {
        return await<uint64_t>(loop, [&](auto done) { by_path.find(thread, done); });
    }

    RealLoop loop;
    GroupLookup quickest{loop}, by_path{loop, false};
    TestGroup group;
};

TEST_CASE_FIXTURE(Authors, "the cache of groups takes a small share of a low descriptor limit") {
    rlimit limit = {};
    REQUIRE(getrlimit(RLIMIT_NOFILE, &limit) == 0);
    const rlimit low = {128, limit.rlim_max};
    REQUIRE(setrlimit(RLIMIT_NOFILE, &low) == 0);
    auto lookup = std::make_unique<GroupLookup>(loop, false);
    REQUIRE(setrlimit(RLIMIT_NOFILE, &limit) == 0);
    const auto descriptors = [] {
        return std::distance(std::filesystem::directory_iterator("/proc/self/fd"), {});
    };
    const auto before = descriptors();
    for (int i = 0; i < 40; ++i) {
        const pid_t child = fork();
        REQUIRE(child >= 0);
        if (child == 0) _exit(0);
        await<uint64_t>(loop, [&](auto done) { lookup->find(child, done); });
        waitpid(child, nullptr, 0);
    }
    CHECK(descriptors() - before <= 16);
    loop.run_and_wait([&] { lookup.reset(); });
}

TEST_CASE("a group's directory is found only in a mount that is known to contain it") {
    const auto directory = [](const char* root, const char* path) {
        HostMount mount;
        mount.point = "/cg";
        mount.root = root;
        return group_directory(mount, path).value_or("none");
    };
    CHECK(directory("/", "/") == "/cg/");
    CHECK(directory("/", "/a/b.service") == "/cg/a/b.service/");
    CHECK(directory("/", "/..b") == "/cg/..b/");
    CHECK(directory("/", "/..") == "none");
    CHECK(directory("/", "/../a") == "none");
    CHECK(directory("/a", "/a/b") == "/cg/b/");
    CHECK(directory("/a", "/ab") == "none");
    CHECK(directory("/../..", "/../../a") == "/cg/a/");
    CHECK(directory("/../..", "/../a") == "none");
    CHECK(directory("/..", "/../../a") == "none");
}

TEST_CASE_FIXTURE(
    Authors,
    "a group has one number by pidfd and by path, and a new one when it is recreated" *
        doctest::skip(!can_make_groups())) {
    const uint64_t first = group.id();
    for (int instance = 0; instance < 2; ++instance) {
        {
            const GroupMember member(group, kAuthorUid);
            CHECK_FALSE(by_path.known(member.pid).has_value());
            CHECK(find_group(member.pid) == group.id());
            CHECK(quickest.known(member.pid).value_or(group.id()) == group.id());
        }
        REQUIRE((rmdir(group.directory.c_str()) == 0 && mkdir(group.directory.c_str(), 0700) == 0));
        CHECK(group.id() != first);
    }
    CHECK(by_path.known(client::unidentified_pid(5)) == std::optional<uint64_t>(0));
}

TEST_CASE_FIXTURE(Authors,
                  "a group is remembered only while its thread lives, whose number may come again" *
                      doctest::skip(!can_make_groups())) {
    pid_t pid = 0;
    {
        const GroupMember member(group, kAuthorUid);
        pid = member.pid;
        const Nanos began = loop.now();
        find_group(pid);
        const std::optional<uint64_t> remembered = by_path.known(pid);
        if (loop.now() - began < GroupLookup::kRememberedFor) CHECK(remembered == group.id());
        quickest.known(pid);
    }
    CHECK_FALSE(by_path.known(pid).has_value());
    CHECK_FALSE(quickest.known(pid).has_value());
}

}  // namespace
}  // namespace lumeofs::fusefs

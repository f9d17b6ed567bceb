// SPDX-License-Identifier: Apache-2.0
#include "fuse/callers/file_user_lookup.h"

#include <doctest/doctest.h>
#include <sys/fsuid.h>
#include <sys/utsname.h>
#include <sys/wait.h>
#include <unistd.h>

#include <sstream>
#include <thread>

namespace lumeofs::fusefs {
namespace {

bool kernel_has_pidfd_info() {
    utsname system = {};
    uname(&system);
    int major = 0;
    int minor = 0;
    char dot = 0;
    std::istringstream(system.release) >> major >> dot >> minor;
    return std::pair(major, minor) >= std::pair(6, 13);
}

std::pair<uid_t, gid_t> ids_of(FileUserLookup& lookup, pid_t thread) {
    const FileUser user = lookup.of(thread).value_or(FileUser{~0U, ~0U});
    return {user.uid, user.gid};
}

}  // namespace

TEST_CASE("the user of a thread that calls repeatedly is read from /proc once") {
    FileUserLookup lookup;
    for (int call = 0; call < 5; ++call)
        CHECK(ids_of(lookup, getpid()) == std::pair(geteuid(), getegid()));
    if (kernel_has_pidfd_info()) CHECK(lookup.proc_reads() == 1);
}

TEST_CASE("a thread's change of its file system user is seen at once, and for it alone" *
          doctest::skip(geteuid() != 0)) {
    FileUserLookup lookup;
    std::thread([&lookup] {
        for (uid_t user = 1; user <= 3; ++user) {
            setfsgid(user + 10);
            setfsuid(user);
            CHECK(ids_of(lookup, gettid()) == std::pair(user, user + 10));
            CHECK(ids_of(lookup, getpid()) == std::pair(geteuid(), getegid()));
        }
    }).join();
}

TEST_CASE("a thread that has ended has no user") {
    FileUserLookup lookup;
    const pid_t child = fork();
    if (child == 0) _exit(pause());
    REQUIRE(child > 0);
    CHECK(lookup.of(child).has_value());
    CHECK(lookup.of(child).has_value());
    kill(child, SIGKILL);
    REQUIRE(waitpid(child, nullptr, 0) == child);
    CHECK_FALSE(lookup.of(child).has_value());
    CHECK_FALSE(lookup.of(0).has_value());
}

}  // namespace lumeofs::fusefs

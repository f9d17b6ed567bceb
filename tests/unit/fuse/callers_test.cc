// SPDX-License-Identifier: Apache-2.0
#include "fuse/callers/callers.h"

#include <doctest/doctest.h>
#include <sys/inotify.h>
#include <sys/wait.h>
#include <unistd.h>

#include <atomic>
#include <memory>

#include "fuse/callers/process_probe.h"

namespace lumeofs::fusefs {

TEST_CASE("a program that runs is not dying; of one that is gone nothing is known") {
    CHECK_FALSE(is_dying(getpid()));
    CHECK(command_of(getpid()) == "unit_fuse");
    const pid_t child = fork();
    if (child == 0) _exit(0);
    siginfo_t ended = {};
    REQUIRE(waitid(P_PID, static_cast<id_t>(child), &ended, WEXITED | WNOWAIT) == 0);
    CHECK(is_dying(child));  // it is still in /proc
    REQUIRE(waitpid(child, nullptr, 0) == child);
    CHECK(is_dying(child));
    CHECK(command_of(child).empty());
    CHECK(is_dying(0));
}

TEST_CASE("questions that the loop asks about any process open no file that an execve locks") {
    const pid_t pid = getpid();
    const int events = inotify_init1(IN_NONBLOCK);
    for (const char* name : {"stat", "syscall", "io", "maps", "environ", "wchan"})
        inotify_add_watch(events, ("/proc/" + std::to_string(pid) + "/" + name).c_str(), IN_OPEN);
    // Other programs, such as ps, may open them too, but not during each attempt.
    const auto always_opens = [events](const std::function<void()>& ask) {
        char buffer[4096];
        for (int attempt = 0; attempt < 10; ++attempt) {
            ask();
            if (read(events, buffer, sizeof buffer) < 0) return false;
        }
        return true;
    };
    CHECK(always_opens([pid] { call_of(pid); }));
    CHECK_FALSE(always_opens([pid] {
        is_dying(pid);
        belongs_to(pid, pid);
        has_open(pid, 0, 1);
        has_group(pid, 0);
        lacks_fsetid(pid);
        file_user_of(pid);
        command_of(pid);
    }));
    close(events);
}

TEST_CASE("a probe of a process that waits for the asker is repeated") {
    struct Shared {
        std::atomic<bool> has_begun = false, may_end = false;
    };
    const auto shared = std::make_shared<Shared>();
    CHECK(probe_process([shared] {
        if (shared->has_begun.exchange(true)) return true;
        shared->may_end.wait(false);
        return false;
    }));
    shared->may_end = true;
    shared->may_end.notify_all();
}

TEST_CASE("only calls that are known to keep no directory pass through one") {
    CHECK_FALSE(passes_through(call_of(0)));
    CHECK_FALSE(passes_through(call_of(getpid())));  // it reads /proc
}

}  // namespace lumeofs::fusefs

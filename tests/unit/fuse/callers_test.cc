// SPDX-License-Identifier: Apache-2.0
#include "fuse/callers/callers.h"

#include <doctest/doctest.h>
#include <sys/inotify.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

#include <atomic>
#include <memory>

#include "fuse/callers/inspection_choice.h"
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

TEST_CASE("a kernel thread is told from a program") {
    CHECK_FALSE(is_kernel_thread(getpid()));
    CHECK_FALSE(is_kernel_thread(1));  // it may have no process group either
    CHECK(is_kernel_thread(2) == (command_of(2) == "kthreadd"));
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

TEST_CASE("permissions suffice for an open, but not for a stat or an unknown call") {
    SystemCall call = call_of(getpid());
    for (const long number : {SYS_statx, SYS_newfstatat, SYS_fstat, SYS_io_uring_enter, -1}) {
        call.number = number;
        CHECK_FALSE(needs_only_permissions(call));
    }
    call.number = SYS_openat;
    CHECK(needs_only_permissions(call));
    for (const uint64_t of_worker_or_32_bits : {0U, 0xffff'd000U}) {
        call.stack_pointer = of_worker_or_32_bits;
        CHECK_FALSE(needs_only_permissions(call));
    }
}

TEST_CASE("callers are inspected only while that is quicker than a request") {
    InspectionChoice choice;
    const auto inspections = [&](Nanos inspection, Nanos request) {
        int count = 0;
        for (int i = 0; i < 1000; ++i) {
            const bool inspects = choice.next_inspects();
            choice.record(inspects, i == 500 ? kSecond : inspects ? inspection : request);
            count += inspects ? 1 : 0;
        }
        return count;
    };
    CHECK(inspections(200 * kMicrosecond, 10 * kMillisecond) > 900);
    CHECK(inspections(200 * kMicrosecond, 80 * kMicrosecond) < 100);
    CHECK(inspections(200 * kMicrosecond, kMillisecond) > 900);
}

}  // namespace lumeofs::fusefs

// SPDX-License-Identifier: Apache-2.0
// GroupLookup: the control group of a thread that waits for this mount (control_groups.h).
//
// Since Linux 6.13 a pidfd gives the present group at once. Before that, a side thread reads it
// from /proc, and it is remembered for a second: a move to another group is seen that much later.
// The cache holds a descriptor of each thread, so it never takes a later thread with the same
// number for an earlier one.
// single-thread: the loop.
#pragma once

#include <sys/types.h>

#include <cstdint>
#include <deque>
#include <functional>
#include <memory>
#include <optional>
#include <unordered_map>

#include "common/env/io_workers.h"
#include "common/env/loop.h"
#include "fuse/kernel/owned_fd.h"

namespace lumeofs::fusefs {

class GroupLookup {
public:
    static constexpr size_t kRecentThreads = 128;  // at most twice as many are cached
    static constexpr Nanos kRememberedFor = kSecond;

    explicit GroupLookup(Loop& loop, bool may_use_pidfds = true);

    // 0: it has none that can be known. Nothing: find() must tell.
    std::optional<uint64_t> known(pid_t thread);
    // Answers in the order of the calls.
    void find(pid_t thread, std::function<void(uint64_t group)> done);

private:
    struct Thread {
        OwnedFd fd;  // a pidfd, or its directory in /proc
        uint64_t group = 0;
        Nanos read_at = 0;
    };

    const Thread* cached(pid_t thread);
    const Thread& remember(pid_t thread, Thread entry);

    Loop& loop_;
    const bool uses_pidfds_;
    const size_t recent_max_;  // less under a low RLIMIT_NOFILE, or no connection could be made
    std::unordered_map<pid_t, Thread> recent_, older_;
    std::deque<std::function<void(uint64_t)>> waiting_;  // not in the jobs, which may outlive us
    const std::unique_ptr<IoWorkers> reader_;
};

}  // namespace lumeofs::fusefs

// SPDX-License-Identifier: Apache-2.0
// SecondTries: the calls of programs that meet a directory which the kernel has in another parent.
//
// The kernel moves a directory when a look-up finds it in another parent. It only tries the locks
// for that. If one is taken, the call fails with ESTALE, and the kernel begins it once more. A
// rename holds such a lock itself. The second try should not fail [65: a directory on the move]:
//
// 1. The first try is told of the directory's node. The thread's next question says how that went.
//    It is about the directory if the kernel has moved it.
// 2. Else that question begins the second try. It waits until the kernel was led to the directory
//    (moved_directories.h). A rename does not wait: it may have found it, and hold its locks.
// 3. If the second try meets a moved directory all the same, it gets a stand-in (known_nodes.h).
//    A call that would keep the directory gets none, and may fail.
//
// Step 1 can mislead: a look-up may confirm a name from which a slow thread then moves the
// directory. So after a move, tries are *watched* even if the place is sure. A failure ends that.
//
// single-thread: the loop.
#pragma once

#include <sys/types.h>

#include <map>

#include "common/env/loop.h"
#include "fuse/nodes/known_nodes.h"

namespace lumeofs::fusefs {

class SecondTries {
public:
    static constexpr Nanos kBetweenTriesMax = 10 * kSecond;  // a busy host stalls for seconds
    static constexpr Nanos kCallEndMax = kSecond;
    // A second try may wait for the lock of a rename, and that for the cluster.
    static constexpr Nanos kWaitMax = kMinute;

    SecondTries(const Loop& loop, KnownNodes& known) : loop_(loop), known_(known) {}

    void first(pid_t thread, InodeId directory, const Place& place);
    void watch(pid_t thread, InodeId directory, const Place& place);  // a second try stays one
    // A look-up, or without a name a GETATTR. Answers the directory to lead the kernel to, if any.
    InodeId missed(pid_t thread, const Place& asked);
    void succeeded(pid_t thread);        // its call is past its look-ups
    void ends_soon(pid_t thread);        // it has found nothing, or has passed a stand-in
    bool is_second(pid_t thread) const;  // as of its last question

private:
    struct Try {
        InodeId directory;
        Place place;
        Nanos until = 0;
        bool is_last = false;  // no try follows a failure, so the next question proves nothing
        bool failed = false;
    };

    void check_watched(pid_t thread, const Place& asked);

    const Loop& loop_;
    KnownNodes& known_;
    std::map<pid_t, Try> tries_, watched_;
};

}  // namespace lumeofs::fusefs

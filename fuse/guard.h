// SPDX-License-Identifier: Apache-2.0
// Guard: ends the connection with the kernel when this process cannot.
//
// The kernel ends it when the last thread has gone. A thread of the Notifier may wait there for the
// answer to a request, and no signal ends that wait. After kill -9 it would wait for ever, and all
// programs on the mount with it. So a small child waits for the death of its parent, and aborts the
// connection through the control file system of FUSE. single-thread: main, which the child watches.
#pragma once

#include <sys/types.h>

#include <memory>
#include <string>

namespace lumeofs::fusefs {

class Guard {
public:
    // Null: the connection cannot be aborted. Users need /sys/fs/fuse/connections mounted for it.
    static std::unique_ptr<Guard> start(dev_t device);
    Guard(int abort_file, pid_t child) : abort_file_(abort_file), child_(child) {}
    ~Guard();  // aborts
    Guard(const Guard&) = delete;
    Guard& operator=(const Guard&) = delete;

private:
    const int abort_file_;
    const pid_t child_;
};

}  // namespace lumeofs::fusefs

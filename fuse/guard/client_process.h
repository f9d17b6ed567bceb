// SPDX-License-Identifier: Apache-2.0
// ClientProcess: a child of a guard that serves the mount, or is about to. Move-only.
// single-thread: the guard, whose other threads hold no lock, so that it may fork.
#pragma once

#include <sys/types.h>

#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "common/base/limits.h"
#include "fuse/guard/guard_link.h"
#include "fuse/guard/shared_memory.h"

namespace lumeofs::fusefs {

// An open program file stays the same when a package replaces it.
struct ClientProgram {
    OwnedFd file;
    std::vector<std::string> arguments;  // with the program's name
};

class ClientProcess {
public:
    // The child calls `run` with its end of the link, and exits with the result.
    static Result<ClientProcess> fork_to(const std::function<int(OwnedFd)>& run);
    static Result<ClientProcess> execute(const ClientProgram& program);
    // Another guard's child, from an `offer` or a `mount_copy`.
    static ClientProcess adopt(const GuardPacket& packet);

    pid_t pid() const { return pid_; }  // if adopted: not positive if it is gone or invisible
    int pidfd() const { return pidfd_.get(); }
    GuardLink& link() { return link_; }
    int life_sign() const { return life_.fd(); }
    Nanos age() const;

    void signal(int number) const;
    void reaped(int wait_status) { status_ = wait_status; }
    // Its main thread has ended. Others may still wait in the kernel.
    bool has_ended();
    // Waits until it has ended, and briefly for its exit. Without one its connections are cut.
    void await_end();
    // Requires: it waits for no FUSE request. As a shell reports it: 128 plus a signal number.
    int await_exit();
    bool has_exited() const;  // by itself
    bool was_killed() const;
    std::string cause_of_end() const;  // "exited with status 1"

private:
    bool reap();

    pid_t pid_ = 0;
    OwnedFd pidfd_;
    bool is_adopted_ = false;  // its exit status is unknown, and counts as SIGKILL
    GuardLink link_;
    LifeSign life_;
    Nanos started_ = 0;
    std::optional<int> status_;
};

}  // namespace lumeofs::fusefs

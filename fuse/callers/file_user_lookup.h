// SPDX-License-Identifier: Apache-2.0
// FileUserLookup: file_user_of() for threads that call repeatedly.
//
// Reading /proc/PID/status costs as much as a cached unlink. Since Linux 6.13, a pidfd returns the
// same credentials for one ioctl. Only the descriptor is cached, because a thread can change its
// credentials between two calls. A pidfd never refers to a later thread with the same number.
// single-thread: the loop.
#pragma once

#include <array>
#include <cstdint>
#include <optional>

#include "fuse/callers/callers.h"
#include "fuse/kernel/owned_fd.h"

namespace lumeofs::fusefs {

class FileUserLookup {
public:
    static constexpr size_t kThreads = 16;

    std::optional<FileUser> of(pid_t thread);
    uint64_t proc_reads() const { return proc_reads_; }

private:
    struct Thread {
        pid_t number = 0;
        OwnedFd pidfd;
    };

    std::array<Thread, kThreads> threads_;
    bool uses_pidfds_ = true;  // until the kernel refuses the ioctl
    uint64_t proc_reads_ = 0;
};

}  // namespace lumeofs::fusefs

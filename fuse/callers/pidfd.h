// SPDX-License-Identifier: Apache-2.0
// A descriptor of one thread, and its credentials and control group for one ioctl (Linux 6.13).
// A pidfd never refers to a later thread with the same number. Neither call blocks. thread-safe.
#pragma once

#include <fcntl.h>
#include <sys/ioctl.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <cstdint>

#include "fuse/kernel/owned_fd.h"

namespace lumeofs::fusefs {

// The first version of `struct pidfd_info`, which Debian 12's headers lack.
struct PidfdInfo {
    static constexpr uint64_t kCredentials = 2;
    static constexpr uint64_t kCgroup = 4;

    uint64_t mask;
    uint64_t cgroup;
    uint32_t thread, process, parent;
    uint32_t real_uid, real_gid, effective_uid, effective_gid, saved_uid, saved_gid;
    uint32_t file_uid, file_gid;
    uint32_t spare;
};
static_assert(sizeof(PidfdInfo) == 64);

inline OwnedFd open_thread_pidfd(pid_t thread) {
    constexpr int kPidfdThread = O_EXCL;
    return OwnedFd(static_cast<int>(syscall(SYS_pidfd_open, thread, kPidfdThread)));
}

// Fills the parts of `info->mask` that the kernel has. False: see errno; ESRCH if it has ended.
inline bool read_pidfd_info(const OwnedFd& pidfd, PidfdInfo* info) {
    constexpr unsigned long kPidfdGetInfo = _IOWR(0xFF, 11, PidfdInfo);
    return ioctl(pidfd.get(), kPidfdGetInfo, info) == 0;
}

}  // namespace lumeofs::fusefs

// SPDX-License-Identifier: Apache-2.0
#include "fuse/callers/file_user_lookup.h"

#include <fcntl.h>
#include <sys/ioctl.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <cerrno>

namespace lumeofs::fusefs {
namespace {

// The first version of `struct pidfd_info`, which Debian 12's headers lack.
struct PidfdInfo {
    uint64_t mask;
    uint64_t cgroup;
    uint32_t thread, process, parent;
    uint32_t real_uid, real_gid, effective_uid, effective_gid, saved_uid, saved_gid;
    uint32_t file_uid, file_gid;
    uint32_t spare;
};
static_assert(sizeof(PidfdInfo) == 64);

constexpr unsigned long kPidfdGetInfo = _IOWR(0xFF, 11, PidfdInfo);
constexpr uint64_t kPidfdInfoCredentials = 2;
constexpr int kPidfdThread = O_EXCL;

}  // namespace

std::optional<FileUser> FileUserLookup::of(pid_t thread) {
    if (thread <= 0) return std::nullopt;
    Thread& cached = threads_[static_cast<size_t>(thread) % kThreads];
    if (cached.pidfd && cached.number == thread) {
        PidfdInfo info = {};
        info.mask = kPidfdInfoCredentials;
        if (ioctl(cached.pidfd.get(), kPidfdGetInfo, &info) != 0) {
            if (errno != ESRCH) uses_pidfds_ = false;
        } else if ((info.mask & kPidfdInfoCredentials) != 0) {
            return FileUser{info.file_uid, info.file_gid};
        }
    }
    // Only /proc identifies kernel threads. The pidfd is opened first, so that it refers either to
    // the thread that /proc describes or to one that has ended.
    OwnedFd pidfd;
    if (uses_pidfds_)
        pidfd = OwnedFd(static_cast<int>(syscall(SYS_pidfd_open, thread, kPidfdThread)));
    ++proc_reads_;
    const std::optional<FileUser> user = file_user_of(thread);
    cached = user ? Thread{thread, std::move(pidfd)} : Thread{};
    return user;
}

}  // namespace lumeofs::fusefs

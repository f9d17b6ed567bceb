// SPDX-License-Identifier: Apache-2.0
#include "fuse/callers/file_user_lookup.h"

#include <cerrno>

#include "fuse/callers/pidfd.h"

namespace lumeofs::fusefs {

std::optional<FileUser> FileUserLookup::of(pid_t thread) {
    if (thread <= 0) return std::nullopt;
    Thread& cached = threads_[static_cast<size_t>(thread) % kThreads];
    if (cached.pidfd && cached.number == thread) {
        PidfdInfo info = {};
        info.mask = PidfdInfo::kCredentials;
        if (!read_pidfd_info(cached.pidfd, &info)) {
            if (errno != ESRCH) uses_pidfds_ = false;
        } else if ((info.mask & PidfdInfo::kCredentials) != 0) {
            return FileUser{info.file_uid, info.file_gid};
        }
    }
    // Only /proc identifies kernel threads. The pidfd is opened first, so that it refers either to
    // the thread that /proc describes or to one that has ended.
    OwnedFd pidfd;
    if (uses_pidfds_) pidfd = open_thread_pidfd(thread);
    ++proc_reads_;
    const std::optional<FileUser> user = file_user_of(thread);
    cached = user ? Thread{thread, std::move(pidfd)} : Thread{};
    return user;
}

}  // namespace lumeofs::fusefs

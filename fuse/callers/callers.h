// SPDX-License-Identifier: Apache-2.0
// What /proc says of the programs whose calls wait here. thread-safe.
//
// On many kernels execve(2) holds exec_update_lock while it closes files, and so waits for this
// mount. That lock guards stat, syscall, io and the links (cwd, root, exe, fd, ns). The loop may
// read these only of a thread that waits here in another system call, because execve first waits
// for all other threads to end. Otherwise they need a side thread (thread_inspector.h).
// status, comm, mountinfo and fdinfo do not take the lock.
#pragma once

#include <sys/types.h>

#include <cstdint>
#include <optional>
#include <set>
#include <string>

#include "client/base/types.h"

namespace lumeofs::fusefs {

// The pid by which the client knows a caller: client::unidentified_pid() if /proc does not show it.
int32_t caller_id(pid_t pid, uid_t uid);
bool is_kernel_thread(pid_t pid);  // such as the NFS server's
// With id-mapped mounts the kernel does not say who calls. Threads of the kernel, such as those of
// nfsd, act for others and count as unknown.
struct FileUser {
    uid_t uid;
    gid_t gid;
};
std::optional<FileUser> file_user_of(pid_t pid);
// It has our mount namespace and root directory. Requires: it waits for our answer to a getxattr.
bool shares_our_files(pid_t pid);

// "" if it cannot be known: the program is gone, or in a PID namespace that is not ours.
std::string command_of(pid_t pid);
// Has it been killed? The kernel tells of the first signal only, and not of which. True if it
// cannot be known.
bool is_dying(pid_t pid);
// Is it dying, or does SIGINT, SIGQUIT or SIGTERM wait for its handler?
bool is_asked_to_end(pid_t pid);

// Is it a thread of this process, or of one of its descendants? Any thread names the process.
bool belongs_to(pid_t pid, pid_t process);
// Has it, or one of its ancestors, a descriptor of this inode on this mount?
bool has_open(pid_t pid, dev_t device, uint64_t ino);
// Has it a shared, writable mapping of that inode? Unset if it cannot be known. It may wait for a
// page fault of the process, and so needs a side thread.
std::optional<bool> has_writable_mapping(pid_t pid, dev_t device, uint64_t ino);
// Requires: the thread waits for our answer, so its number has not been reused.
bool kill_process_of(pid_t thread);
// Does it wait in F_SETLKW? FUSE does not tell that from F_OFD_SETLKW. True if it cannot be known.
// Requires: it waits for our answer to a lock request.
bool waits_as_process(pid_t pid);
struct SystemCall {
    long number = -1;  // if it cannot be known
    uint64_t arguments[6] = {};
    uint64_t stack_pointer = 0;
};
SystemCall call_of(pid_t pid);  // it waits until the thread sleeps: see thread_inspector.h
// Does it change the data of a file? False if it is not known.
bool changes_data(const SystemCall& call);
bool is_renaming(const SystemCall& call);  // likewise
bool is_reading(const SystemCall& call);   // likewise
// Does it keep no directory, unlike chdir or opendir? Likewise.
bool passes_through(const SystemCall& call);
// Does it use the attributes of directories only to check permissions? Likewise.
bool needs_only_permissions(const SystemCall& call);
bool lacks_fsetid(pid_t pid);                 // the capability; true if it cannot be known
bool has_group(pid_t pid, gid_t group);       // primary or supplementary
client::ThreadState thread_state(pid_t pid);  // it may block: see thread_inspector.h

// The directories of a mount in which programs stand. Their attributes are not asked for.
struct InUse {
    std::set<uint64_t> inodes;
    std::set<uint64_t> nameless;  // of these: getcwd fails there
    std::set<pid_t> threads;      // those of the given ones that stand there
    int64_t processes = 0;        // that were looked at
};
// All processes are looked at, and `threads`: a thread may have a working directory of its own.
InUse working_directories(dev_t device, const std::set<pid_t>& threads);

}  // namespace lumeofs::fusefs

// SPDX-License-Identifier: Apache-2.0
// What /proc says of the programs whose calls wait here. thread-safe.
#pragma once

#include <sys/types.h>

#include <cstdint>
#include <set>
#include <string>

#include "client/base/types.h"

namespace lumeofs::fusefs {

// "" if it cannot be known: the program is gone, or in a PID namespace that is not ours.
std::string command_of(pid_t pid);
// Has it been killed? The kernel tells of the first signal only, and not of which. True if it
// cannot be known: what nobody can kill is worse than a call that is ended too early.
bool is_dying(pid_t pid);

// Is it a thread of this process, or of one of its descendants? Any thread names the process.
bool belongs_to(pid_t pid, pid_t process);
// Has it, or one of its ancestors, a descriptor of this inode on this mount?
bool has_open(pid_t pid, dev_t device, uint64_t ino);
// Does it wait in F_SETLKW? FUSE does not tell that from F_OFD_SETLKW. False if it cannot be known.
bool waits_as_process(pid_t pid);
// Does it wait in a call that changes the data of a file? False if it cannot be known.
bool changes_data(pid_t pid);
bool is_renaming(pid_t pid);  // likewise
// Does it wait in a call that keeps no directory, unlike chdir or opendir? Likewise.
bool passes_through(pid_t pid);
bool lacks_fsetid(pid_t pid);                 // the capability; false if it cannot be known
bool has_group(pid_t pid, gid_t group);       // among its supplementary ones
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

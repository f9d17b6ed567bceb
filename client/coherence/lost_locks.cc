// SPDX-License-Identifier: Apache-2.0
#include "client/coherence/lost_locks.h"

#include <algorithm>

namespace lumeofs::client {

void LostLocks::closed(HandleId handle) {
    std::erase_if(lost_, [handle](const Lost& one) { return one.handle == handle; });
}

bool LostLocks::binds(const Lost& lock, int32_t pid) const {
    if (is_unidentified(pid) && lock.pid == unidentified_pid(0)) return true;
    return pid != 0 && (belongs_to(pid, lock.pid) || inherits(pid, lock));
}

Nanos LostLocks::closing_until(int32_t pid) const {
    Nanos until = 0;
    for (const Lost& one : lost_) {
        const HandlePtr file = inodes_.handle(one.handle);
        if (file && file->closing_until > until && binds(one, pid)) until = file->closing_until;
    }
    return until;
}

Status LostLocks::check(int32_t pid, HandleId through) const {
    const bool lost = std::ranges::any_of(
        lost_, [&](const Lost& one) { return one.handle == through || binds(one, pid); });
    return lost ? Status(Errc::io, "this program has lost a lock") : Status();
}

std::vector<std::pair<InodeId, Lock>> LostLocks::all() const {
    std::vector<std::pair<InodeId, Lock>> locks;
    for (const Lost& one : lost_)
        locks.emplace_back(one.ino, Lock{.flock = one.flock, .pid = one.pid, .handle = one.handle});
    return locks;
}

bool LostLocks::belongs_to(int32_t pid, int32_t process) const {
    return pid == process || (options_.belongs_to && options_.belongs_to(pid, process));
}

bool LostLocks::inherits(int32_t pid, const Lost& lock) const {
    if (!options_.has_open) return false;
    const bool ended = options_.is_dying(lock.pid);
    if (!lock.flock && !ended) return false;
    bool opened_another = false;
    for (const auto& [id, file] : inodes_.handles()) {
        if (file->ino != lock.ino) continue;
        const bool opened = belongs_to(pid, file->opener);
        if (id == lock.handle && opened) return true;
        // While the taker lives, a daemon may as well be the heir of the next holder.
        if (id != lock.handle && (opened || !ended)) opened_another = true;
    }
    return !opened_another && options_.has_open(pid, lock.ino);
}

}  // namespace lumeofs::client

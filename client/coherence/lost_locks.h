// SPDX-License-Identifier: Apache-2.0
// LostLocks: programs that believe to hold a lock which others may have by now.
//
// No signal can tell them, and the data that a lock guards is often in another file. So such a
// process, and its descendants, change nothing on this mount until the locked file is closed: they
// get Errc::io [56 paused under a lock].
//
// A lock of an open file belongs to all who share that, and outlives the process that took it:
// flock(1) ends at once, and its shell goes on. So its heirs count: the opener of that file, and
// whoever has the file open without having opened it. FUSE does not tell an OFD lock from that of a
// process, so its heirs count only when that process has ended.
//
// Unidentified callers are fenced by user. Root's lock fences them all, because its descendants may
// run as anyone. single-thread: the loop.
#pragma once

#include <set>
#include <utility>
#include <vector>

#include "client/inode/inodes.h"
#include "common/env/own_loop.h"

namespace lumeofs::client {

class LostLocks {
public:
    LostLocks(OwnLoop& loop, const ClientOptions& options, const Inodes& inodes)
        : loop_(loop), options_(options), inodes_(inodes) {}

    bool add(InodeId ino, const Lock& lock) {
        const bool is_new = lost_.insert({lock.handle, lock.pid, ino, lock.flock}).second;
        if (on_added) on_added(ino);
        return is_new;
    }
    std::function<void(InodeId)> on_added;
    void closed(HandleId handle);
    // A program closes the locked file and goes on. Its next call may overtake the kernel's word of
    // the last close, and would be refused.
    template <typename F>
    void after_late_close(int32_t pid, F go_on) const {
        const Nanos until = closing_until(pid);
        if (until == 0 || until <= loop_.now()) return go_on();
        loop_.after(until - loop_.now(), std::move(go_on));
    }
    Status check(int32_t pid, HandleId through = 0) const;
    std::vector<std::pair<InodeId, Lock>> all() const;

private:
    struct Lost {
        HandleId handle;
        int32_t pid;
        InodeId ino;
        bool flock;
        auto operator<=>(const Lost&) const = default;
    };
    Nanos closing_until(int32_t pid) const;
    bool binds(const Lost& lock, int32_t pid) const;
    bool belongs_to(int32_t pid, int32_t process) const;
    bool inherits(int32_t pid, const Lost& lock) const;

    OwnLoop& loop_;
    const ClientOptions& options_;
    const Inodes& inodes_;
    std::set<Lost> lost_;
};

}  // namespace lumeofs::client

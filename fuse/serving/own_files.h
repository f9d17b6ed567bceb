// SPDX-License-Identifier: Apache-2.0
// OwnFiles: opens a file through this client's own mount, to write its pages back or to evict them.
// FUSE has no notification for either. Only root can open a file without its path.
//
// The requests of such a call are answered here, and never wait for the cluster: a recall may be
// waiting for the call. The call takes no inode lock, which a waiting request may hold. Before
// Linux 5.16 its close would, so it is not made there.
//
// Before Linux 6.16, a write-back returns once its requests are queued. The RELEASE of the
// descriptor joins the same queue, so a write-back ends when that has arrived.
// single-thread: the loop, but for the threads inside.
#pragma once

#include <sys/types.h>

#include <atomic>
#include <deque>
#include <map>
#include <memory>
#include <vector>

#include "client/base/types.h"
#include "common/env/side_threads.h"

namespace lumeofs::fusefs {

class Session;

class OwnFiles {
public:
    using Done = std::function<void(bool is_done)>;

    OwnFiles(RealLoop& loop, Session& session) : threads_(loop), session_(session) {}

    void act(InodeId ino, client::PageAction action, Done done);
    bool answer(View request);  // false: it is a program's
    // For another thread of the client that opens the mount's root.
    bool answer_own(View request);
    bool is_busy() const { return !calls_.empty(); }
    void end() { has_ended_ = true; }  // nothing is begun or reported any more

private:
    using Key = std::pair<InodeId, client::PageAction>;
    struct Call {
        std::vector<Done> waiters;
        std::vector<Done> later;  // they came after it had begun
        std::unique_ptr<SideJob> job;
        std::atomic<pid_t> thread = 0;
        bool is_done = false;  // the thread's, until it has returned
        bool has_returned = false;
    };

    void begin_due();
    void begin(Key key);
    void finish_if_released(Key key);
    bool is_own(uint32_t uid, uint32_t gid, pid_t thread) const;
    void answer_attributes(uint64_t unique, InodeId ino);

    SideThreads threads_;
    Session& session_;
    std::map<Key, Call> calls_;
    std::deque<Key> due_evictions_;
    std::vector<Key> running_;
    std::map<InodeId, int> handles_;  // that the kernel has not released
    bool has_ended_ = false;
    bool has_failed_ = false;
};

}  // namespace lumeofs::fusefs

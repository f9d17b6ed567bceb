// SPDX-License-Identifier: Apache-2.0
// ReadLeases: which sessions keep what of the namespace: the attributes of an inode, and of a
// directory also its names. Many sessions may have the same inode.
// The leader's memory; a new leader starts with none. A session that attaches has dropped what it
// kept, and says what its kernel still has. Nothing is changed before every session has attached
// or has lost its lease [26, 32].
//
// *Recall first, then propose* [22]: a change of an inode blocks it (no new read leases), recalls
// it from all others and is proposed only then. The session that makes the change keeps its own
// lease: it knows the change. A recall is repeated until it is acknowledged.
//
// A contended inode gives no read leases for a while [39 recall storms], except to a session that
// has paid for another recall by asking several times since the last change.
// The memory is bounded: a session gets 1 Mi at most.
// When there are `most` in all, only who has less than its share gets
// more, so there are never twice as many. Beyond that a session has only what it has made or
// surveyed, and its own cache bounds that.
// single-thread: the metad loop.
#pragma once

#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <set>
#include <vector>

#include "common/base/ids.h"
#include "common/base/limits.h"
#include "metad/sessions/state/lease_table.h"

namespace lumeofs::metad {

class ReadLeases {
public:
    // `send` is called with each recall that starts, and again by resend().
    // `last_grant` tells the number of a session's last reply with leases. A reply that grants read
    // leases must be numbered before any other one.
    ReadLeases(Term term,
               std::function<void(const PendingRecall&)> send,
               std::function<uint64_t(SessionId)> last_grant,
               size_t most = 4 << 20)
        : most_(most),
          last_number_(first_number(term)),
          send_(std::move(send)),
          last_grant_(std::move(last_grant)) {}

    // True: the session may keep the inode from now on. False if it is being changed or contended.
    bool grant(SessionId session, InodeId ino, Nanos now);
    // Also if it is contended, or blocked by a writer who has not got it yet. False: somebody waits
    // for recalls; `again` is called when nobody does.
    bool grant_or_wait(SessionId session, InodeId ino, std::function<void()> again);
    // For a session that has something of it already. It is recalled if somebody waits.
    void give(SessionId session, InodeId ino, Nanos now);
    void give_back(SessionId session, InodeId ino);
    // The session has evicted these. Returns those that it keeps, because a reply after
    // `last_grant` may have granted them (N15).
    std::vector<uint64_t> take_returned(SessionId session,
                                        const std::vector<uint64_t>& inodes,
                                        uint64_t last_grant);
    size_t limit(SessionId session) const;  // how many grant() allows it now
    void forget(InodeId ino);               // it is gone
    // For an attach: these, and no others.
    void keep_only(SessionId session, const std::set<InodeId>& inodes, Nanos now);
    // No other session has it, changes it, or has lately.
    bool is_calm(SessionId session, InodeId ino, Nanos now) const;
    bool has(SessionId session, InodeId ino) const;
    bool others_have(SessionId session, InodeId ino) const;

    // No new leases on the inode until as many unblock().
    void block(InodeId ino);
    void unblock(InodeId ino);
    // Calls `done` (maybe at once) when no session but `session` has it. Requires:
    // blocked, so that it stays so.
    void recall_others(SessionId session, InodeId ino, Nanos now, std::function<void()> done);
    // Of one session, if it has it. Requires: somebody waits for it, or it is a directory.
    void recall(SessionId session, InodeId ino, Nanos now);
    void recall_all_but(SessionId session, InodeId ino, Nanos now);
    // The recall was obeyed. Other numbers than that of the pending recall are ignored.
    void acknowledge(SessionId session, InodeId ino, uint64_t number);
    // The session has dropped everything, or was fenced and ended.
    void drop_session(SessionId session);

    std::vector<PendingRecall> pending() const;  // oldest first
    void resend(Nanos now, Nanos older_than);
    size_t count() const { return count_; }  // leases of all sessions

private:
    struct Waiter {
        SessionId session;
        std::function<void()> done;
    };
    struct Inode {
        std::map<SessionId, PendingRecall> readers;  // number 0: not recalled
        int blocks = 0;
        Nanos contended_until = 0;
        SessionId changed_by;  // last
        std::vector<Waiter> waiters;
        std::vector<std::function<void()>> next;  // after all of them
    };

    static constexpr uint32_t kRefusalsMin = 4;
    // For a contended inode.
    struct Demand {
        std::map<SessionId, uint32_t> refusals;  // since the last change
        uint32_t refusals_needed = kRefusalsMin;
        Nanos granted_at = 0;  // first since the last change; 0: never

        bool earns_lease(SessionId session, Nanos now);
        void on_change(Nanos now);
    };

    // With the number of the latest reply that may have granted each.
    using Held = std::map<InodeId, uint64_t>;

    void add(SessionId session, InodeId ino);
    void abandon(SessionId session, Held leases);
    void sweep(size_t most);
    void drop(SessionId session, InodeId ino);
    void wake(InodeId ino);
    void forget_if_idle(InodeId ino);
    void forget_old_contention(Nanos now);

    const size_t most_;
    size_t count_ = 0;
    uint64_t last_number_;
    std::function<void(const PendingRecall&)> send_;
    std::function<uint64_t(SessionId)> last_grant_;
    std::map<InodeId, Inode> inodes_;
    std::map<SessionId, Held> by_session_;  // a reader counts only if it is here too
    // Ended leases that are still among the readers: freeing a million would stall the loop.
    std::deque<std::pair<SessionId, Held>> abandoned_;
    std::set<std::pair<InodeId, SessionId>> recalled_;  // with a recall under way
    std::deque<InodeId> contended_;                     // by age
    std::map<InodeId, Demand> demand_;
};

}  // namespace lumeofs::metad

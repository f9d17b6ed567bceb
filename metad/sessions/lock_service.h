// SPDX-License-Identifier: Apache-2.0
// LockService: the locks of programs on all mounts, and who waits for them. The leader's memory.
//
// A client *declares* all that it holds and wants of a file, and the answer has the verdicts so
// far. So a message may be lost or repeated, and an Attach tells a new leader the same. When there
// is a verdict for somebody else, he is *called* to declare again. The held locks may be given as
// changes to a *base* declaration; they apply only if that is the last one that the leader kept.
//
//   I12  Two programs never hold locks that conflict, unless one of them is fenced.
//
// - A yes is an offer. It is in force beside what the session holds, until a declaration has it
//   among its locks or wants it no more: the program may have been interrupted [53 granted and
//   interrupted].
// - The only opener of a file has the *lock lease*, and decides by itself. Nothing is decided here
//   before it has declared, and has named that grant void.
// - Nothing is decided while a session has not attached to this leader and is not ended, but for
//   files that are younger than this leadership [55 a new leader gives a lock].
// - Locks end with the session, after its fence is in force [9].
// - A dormant session loses its locks file by file (dormant_sessions.h). The locks of a parked one
//   are unknown, so a file is recorded as taken before its next lock or lock lease is granted.
//
// Waiters are served in order. A new one lets earlier ones go first for a second at most: so short
// readers do not starve a writer, and courtesy closes no circle. single-thread: the metad loop.
#pragma once

#include <utility>
#include "common/base/lock_set.h"
#include "common/wire/lock_row.h"
#include "metad/sessions/state/clients.h"

namespace lumeofs::metad {

class LockService {
public:
    struct Request {
        uint64_t number = 0;
        Lock lock;
        LockWish wish = LockWish::once;
        Nanos since = 0;
        std::optional<Errc> verdict = {};
        Lock obstacle = {};
        bool looked_for_circle = false;

        bool is_offer() const { return verdict == Errc::ok && wish != LockWish::test; }
    };
    struct Declared {
        uint64_t serial = 0;  // 0: it cannot serve as a base
        size_t held = 0;
    };
    struct File {
        SessionId lessee;
        uint64_t lease = 0;  // the number of its grant
        Nanos contended_until = 0;
        LockSet held;
        std::map<SessionId, Declared> declared;  // of the sessions with locks in `held`
        std::vector<Request> queue;
        Nanos closing_until = 0;  // a holder may be gone by then [54 it is free, go]
        Nanos called_at = 0;

        std::vector<Lock> offers() const;
        std::vector<Lock> in_force() const;
    };

    explicit LockService(Clients& clients)
        : clients_(clients), last_inherited_(clients.leader.state.last_inode()) {}

    uint64_t opened(LiveSession& session, InodeId ino);  // the number of the lock lease, or 0
    void attached(LiveSession& session, const wire::OpenRecordT& open);
    wire::MetaReplyT declare(LiveSession& session, const wire::LocksT& said);
    void closed(SessionId session, InodeId ino);
    void tick();
    // The files whose locks others have requested from absent sessions since the last call.
    using Contested = std::map<SessionId, std::set<InodeId>>;
    Contested take_contested() { return std::exchange(contested_, {}); }
    // The session may return with locks that are not in this table; it no longer may.
    void expect(SessionId session);
    void stop_expecting(SessionId session);
    size_t locks_of(SessionId session) const;  // held and wanted

    // --- for people
    const std::map<InodeId, File>& files() const { return files_; }
    void call(SessionId session, InodeId ino, wire::RecallKind kind = wire::RecallKind::locks);

private:
    struct Round;  // one pass over the queue of a file

    bool knows_all(InodeId ino);
    bool may_be_reclaimed(InodeId ino) const;
    void record_as_taken(InodeId ino);
    bool is_absent(SessionId session) const;
    bool contests(InodeId ino, const Request& request, SessionId holder);
    Errc refusal(const LiveSession& session, const wire::LocksT& said) const;
    void take_over(File& file, SessionId session, const wire::LocksT& said);
    void decide(InodeId ino, SessionId asker = {});
    std::optional<Errc> judge(const File& file, Round& round, Request& request);
    bool closes_circle(const Request& newest, int64_t* steps) const;

    Clients& clients_;
    LeaderCore& leader_ = clients_.leader;
    const InodeId last_inherited_;  // from earlier leaders
    bool all_attached_ = false;
    std::map<InodeId, File> files_;  // that are open
    std::set<InodeId> asked_;        // those with a queue
    std::map<SessionId, size_t> counts_;
    Contested contested_;
    std::set<std::pair<uint64_t, SessionId>> expected_;  // by the log index of the lapse
    std::set<InodeId> being_taken_;
};

}  // namespace lumeofs::metad

// SPDX-License-Identifier: Apache-2.0
// DormantSessions: lets a silent session resume for a day.
//
//   R1  A dormant session delays nobody, and resumes with nothing that another session has had.
//
// After kSessionTimeout the session lapses. Once that fence is in force, a record marks it as
// asleep. It keeps its opens, leases and locks, and loses those of each file that another session
// requests. If its connection has closed, a request for one of its locks makes it dormant as soon
// as its lease time is over. The session of an S3 gateway ends instead.
//
// It is *parked* if it forfeits its open files (orphan_keeper.h), or the leader changes. It then
// leaves the registry and keeps only its slots and inode numbers. On its return the client reclaims
// its files (client/coherence/leases.h), and the locks of all files that were not taken meanwhile.
//
// A file is recorded as taken before its locks pass on. An Attach that claims them is refused, so
// the client has withdrawn what they guarded (client/ops/lock_fence.h) before it can send anything.
//
// Before an Attach succeeds the record changes to waking: a new leader then waits for the
// session, but does not trust its declaration. The record goes when the lapse is over.
// single-thread: the metad loop.
#pragma once

#include <functional>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "metad/namespace/records/sessions.h"
#include "metad/sessions/session_fencing.h"

namespace lumeofs::metad {

class DormantSessions {
public:
    struct Hooks {  // into SessionService
        Task tick_sessions;
        std::function<bool(const LiveSession&)> has_forfeited;
    };

    DormantSessions(Clients& clients, LockService& locks, SessionFencing& fencing, Hooks hooks)
        : clients_(clients), locks_(locks), fencing_(fencing), hooks_(std::move(hooks)) {}

    // Nothing if the session is neither asleep nor waking.
    std::optional<record::DormantSession> find(SessionId id) const;
    bool is_asleep(SessionId id) const;
    // The dormant sessions that are not in the leader's registry.
    const std::map<SessionId, LiveSession>& parked() const { return parked_; }
    // The answer for a session that is not active.
    Status why_inactive(SessionId id) const;
    // Ends a dormant session unless its client may have unwritten changes (Errc::notempty).
    // Errc::unavailable while that is under way. Other sessions are left alone.
    Status end_if_dormant(const SessionRow& row, const std::string& reason);

    // --- for SessionService
    void park_inherited();  // once, when the leadership begins
    void unpark(SessionId id);
    void peer_closed(const RpcPeer* peer);
    void on_silent(SessionId id);
    // An error refuses the Attach; Errc::nolck comes with `lost_locks`.
    Status resume(LiveSession& session, std::vector<uint64_t>* lost_locks);
    void tick();

private:
    using Phase = record::DormantSession::Phase;

    void record_dormancy(SessionId id, Phase phase);
    void park(SessionId id);
    bool has_lost_locks(const LiveSession& session, InodeId ino) const;
    void take_locks(SessionId id, const std::set<InodeId>& inodes);
    void watch_locks();
    void watch_dormant();

    Clients& clients_;
    LeaderCore& leader_ = clients_.leader;
    LockService& locks_;
    SessionFencing& fencing_;
    const Hooks hooks_;
    bool ticking_soon_ = false;
    std::map<SessionId, LiveSession> parked_;
};

}  // namespace lumeofs::metad

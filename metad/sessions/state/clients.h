// SPDX-License-Identifier: Apache-2.0
// Clients: what a leader knows about client sessions: who is connected, when they last renewed,
// and who has what open. A new leader starts without leases, and counts each session as renewed at
// its own start [26, 32].
// single-thread: the metad loop.
#pragma once

#include <functional>

#include "metad/leader/core.h"
#include "metad/leader/halves.h"
#include "metad/sessions/state/read_leases.h"
#include "metad/sessions/state/session_registry.h"

namespace lumeofs::metad {

class Clients final : public ClientView {
public:
    Clients(LeaderCore& leader_in, ChunkdView& chunkds_in);

    LeaderCore& leader;
    ChunkdView& chunkds;
    SessionRegistry sessions;
    LeaseTable leases;
    ReadLeases readers;
    std::set<InodeId> held_by_jobs;      // orphans that this leader is filling
    uint64_t refused_writes = 0;         // by the write fence
    Task on_recall_from_absent = [] {};  // of a session that is not attached

    // The active session, if it is of this caller's credential.
    LiveSession* session_of(const RpcPeer& caller, SessionId id);
    // While stopped, Errc::unavailable unless the session still has the write lease. Clients retry.
    Status check_not_stopped(SessionId session, InodeId ino) const;

    bool has_write_lease(SessionId session, InodeId ino) const override {
        return leases.held(session, ino) == Lease::write;
    }
    bool is_written(InodeId ino) const override { return leases.written_by_other({}, ino); }
    bool has_closing_orphans() const override;

private:
    void send_recall(const PendingRecall& recall);
    uint64_t grant_prefix(SessionId session, InodeId ino);  // returns its end; 0: there is none
    void take(InodeId ino, std::function<void()> done);
};

}  // namespace lumeofs::metad

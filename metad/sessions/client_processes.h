// SPDX-License-Identifier: Apache-2.0
// ClientProcesses: finds the dormant sessions whose process has exited.
//
// Neither silence nor a reset connection shows that. It takes a *witness*: a live session with the
// same key and the same IP address, which either
//   - runs in the same boot and PID namespace, and finds no process with that number, or
//   - began after the silence, and has the same machine ID and host name but another boot ID.
// Cloned images share the machine ID and name, but the address only behind NAT.
//
// Processes and findings are recorded for later leaders.
// single-thread: the metad loop.
#pragma once

#include <map>
#include <set>

#include "metad/sessions/dormant_sessions.h"

namespace lumeofs::metad {

class ClientProcesses {
public:
    ClientProcesses(Clients& clients, const DormantSessions& dormant);

    void attached(const LiveSession& session, const wire::ClientProcessT* process);
    void renewed(SessionId witness, const wire::RenewT& op, wire::MetaReplyT* reply);
    bool has_exited(SessionId id) const;
    // Of a dormant session: no program can still rely on changes that it has not written.
    bool is_expendable(SessionId id) const;
    void tick();  // every beat

private:
    bool began_after(SessionId witness, SessionId silent) const;
    void record_changes();

    Clients& clients_;
    LeaderCore& leader_ = clients_.leader;
    const DormantSessions& dormant_;
    std::map<SessionId, wire::ClientProcessT> processes_;
    std::multimap<uint64_t, SessionId> missing_;  // by origin, as of the last tick
    std::map<SessionId, Nanos> first_attached_;   // to this leader
    std::set<SessionId> unrecorded_;
};

}  // namespace lumeofs::metad

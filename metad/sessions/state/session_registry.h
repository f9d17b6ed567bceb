// SPDX-License-Identifier: Apache-2.0
// The client sessions that the current leader knows. Only enroll() adds a session and only
// remove() drops one; a lookup never creates an entry.
// single-thread: the metad loop.
#pragma once

#include <map>
#include <memory>
#include <set>
#include <vector>

#include "common/base/rate.h"
#include "common/rpc/peer.h"
#include "common/wire/messages.h"
#include "metad/sessions/state/client_traffic.h"

namespace lumeofs::metad {

enum class Lapse : uint8_t {
    none,
    wanted,
    committed,  // nothing that it sent counts any more
    told,       // and it has attached since: what it sends now does
};

// A client session as the leader sees it. The replicated state has the rest; this part is volatile.
// The fate of one that does not answer is told in session_fencing.h.
// LiveSession is large on purpose: each service has a field for its part of the session.
struct LiveSession {
    SessionId id;
    std::shared_ptr<RpcPeer> peer;  // null: not connected
    bool known = false;             // has ever attached here: our tables have what it holds
    bool attached = false;          // no: it must attach (again) before anything else
    uint64_t last_attach = 0;       // number of that declaration
    std::vector<wire::OpenRecordT> declared;  // so far, by an attach in pieces
    uint64_t declared_bytes = 0;              // as KeyMemory counts them
    Lapse lapse = Lapse::none;
    bool overdue = false;       // it has not obeyed a recall for too long: not renewed [28]
    bool ending = false;        // being fenced or closed: refused
    Nanos last_renewed = 0;     // its leases end client_lease after that, at the latest
    uint64_t grants = 0;        // number of the last grant: first_number(term) and up [27]
    uint64_t locks_serial = 0;  // of its last declaration of locks
    Rate operations;
    ClientTraffic traffic;
    bool evicted = false;  // by a person: not renewed, and ended when its leases are over
    uint64_t credential = 0;
    uint16_t key_generation = 0;              // that it has on disk; 0: it has not said
    SessionId writer;                         // its name at the chunkds, since its last attach
    std::unique_ptr<wire::ExportT> exported;  // likewise; null: everything

    struct Outage {                  // sessions/dormant_sessions.h
        bool resumes = false;        // it has attached; otherwise it holds nothing to resume with
        bool hung_up = false;        // its connection closed while it was responsive
        bool seems_dead = false;     // and its lease time is over
        bool locks_unknown = false;  // it was parked
        bool was_writing = false;    // when it lapsed, so its client may have unwritten changes
        std::set<InodeId> locks_taken = {};
    };
    Outage outage;

    struct Stop {              // sessions/stop_confirmations.h
        uint64_t claimed = 0;  // the stop for which it has last said that it holds nothing
        bool is_recording = false;
        std::string holding = {};  // escaped
    };
    Stop stop;

    struct InFlight {  // a mutation that is being carried out
        uint64_t sequence = 0;
        std::vector<Responder> waiting;
    };
    struct Answered {  // reply with the volatile parts (lease) that was given
        uint64_t sequence = 0;
        Bytes reply;
    };
    struct News {  // directory_news.h
        bool wanted = false;
        std::vector<bool> shown;  // directories, by a remainder of their number
        Nanos excused_until = 0;
    };
    News news;
    std::map<uint32_t, InFlight> in_flight;
    std::map<uint32_t, Answered> answered;
};

class SessionRegistry {
public:
    SessionRegistry(Loop& loop, Term term) : loop_(loop), term_(term) {}

    // Adds the session if it is new, and counts it as renewed now.
    LiveSession& enroll(SessionId id);
    void remove(SessionId id) { sessions_.erase(id); }

    // Null if the session is unknown or ending.
    LiveSession* active(SessionId id);
    // Null if the session is unknown.
    LiveSession* find(SessionId id);
    const LiveSession* find(SessionId id) const;
    // The session must be known.
    LiveSession& at(SessionId id) { return sessions_.at(id); }
    const LiveSession& at(SessionId id) const { return sessions_.at(id); }

    bool contains(SessionId id) const { return sessions_.contains(id); }
    size_t size() const { return sessions_.size(); }
    bool empty() const { return sessions_.empty(); }

    // Pairs of ID and session, in ascending order. Ending sessions are included.
    auto begin() { return sessions_.begin(); }
    auto end() { return sessions_.end(); }
    auto begin() const { return sessions_.begin(); }
    auto end() const { return sessions_.end(); }
    auto first_after(SessionId id) const { return sessions_.upper_bound(id); }

private:
    Loop& loop_;
    const Term term_;
    std::map<SessionId, LiveSession> sessions_;
};

}  // namespace lumeofs::metad

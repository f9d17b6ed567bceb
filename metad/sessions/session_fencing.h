// SPDX-License-Identifier: Apache-2.0
// SessionFencing: takes files from sessions that do not respond, and ends sessions.
//
// A session that renews, and for kSessionTimeout neither obeys a recall nor says that it is at it,
// loses that inode by a lapse.
// Others want files of a session that does not answer (its lease time is over, so it uses nothing
// that it had; silent: for client_lease):
//
//   it is silent and holds          others get it
//   read leases, a lease to read    at once; it must attach again, and is told what it has lost
//   a write lease, connected        when it is back and has flushed, or after kSessionTimeout: it
//                                   may be a suspended host
//   a write lease, not connected    at once, after a lapse: that inode only, since it may come back
//   nobody knows what (it has not   at once, after a *lapse*; when it attaches it keeps what nobody
//   attached to a new leader)       has asked for meanwhile, under any leader, and loses the rest
//
// An end and a lapse are *fences*: a committed entry, after which nothing that the session did is
// committed any more, so names and attributes are free; its files' data are when every chunkd has
// acknowledged that it refuses what the session sent, or may not serve any more [9].
// single-thread: the metad loop.
#pragma once

#include <deque>
#include <functional>
#include <map>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "metad/sessions/lock_service.h"
#include "metad/sessions/session_recovery.h"
#include "metad/sessions/state/clients.h"

namespace lumeofs::metad {

class SessionFencing {
public:
    // `on_fenced` is called when the fence that ends a session has committed.
    SessionFencing(Clients& clients, LockService& locks, SessionRecovery& recovery, Task on_fenced)
        : clients_(clients),
          locks_(locks),
          recovery_(recovery),
          on_fenced_(std::move(on_fenced)),
          last_tick_(clients.leader.loop.now()) {}

    // --- unanswered recalls
    // First in each tick: repeats them, and applies the table above.
    void enforce_recalls();
    void press_soon();  // applies the table in the next task
    Nanos silence(Nanos last_heard) const;

    // --- lapses and ends
    void lapse(SessionId id, std::string_view cause = "it does not respond");
    void come_back(SessionId id);  // ends the lapse
    void end(SessionId id, const std::string& reason);
    void go_on_ending(SessionId id);  // with each tick, until the session is gone
    // Both drop the session from the registry, with its opens, leases and locks.
    void finish_end(SessionId id) { unregister(id, false); }
    void finish_parking(SessionId id) { unregister(id, true); }

    // --- log entries about a session; it cannot attach while one is under way
    bool is_proposing(SessionId about) const { return proposed_.contains(about); }
    void propose(SessionId about, wire::CommandOpUnion op, std::function<void(bool ok)> done);
    void propose(SessionId about, const RecordChange& change);  // unless is_proposing()

    // --- the files of fenced sessions
    // Nothing can land any more of what sessions may have sent that have lost the inode, or that
    // this leader does not know.
    bool data_settled(InodeId ino) const;
    void when_data_settled(InodeId ino, std::function<void()> go);
    void settle_data();      // with each tick
    bool all_known() const;  // the data of all inodes is settled, and no stranger may come
    std::vector<InodeId> written_by(SessionId id) const;
    void cut_tails(SessionId id,
                   const std::vector<InodeId>& lost,
                   std::function<void(bool ok)> done);
    // Marks the files that the session writes as incomplete, and notes them for take_interrupted().
    void mark_interrupted(SessionId id);
    // The files whose writer was fenced since the last call, possibly with uncommitted writes.
    std::set<InodeId> take_interrupted();

private:
    bool disobeyed(const PendingRecall& recall) const;
    void press(Nanos now);
    void take(SessionId id, std::vector<InodeId> inodes);
    void unregister(SessionId id, bool may_return);

    Clients& clients_;
    LeaderCore& leader_ = clients_.leader;
    LockService& locks_;
    SessionRecovery& recovery_;
    const Task on_fenced_;
    bool pressing_soon_ = false;
    Nanos last_tick_;
    Nanos listens_since_ = 0;            // it stood still before
    std::map<InodeId, uint64_t> taken_;  // from sessions that have lapsed; by what fence
    std::deque<std::pair<InodeId, std::function<void()>>> data_waiting_;  // for data_settled()
    std::set<SessionId> proposed_;
    // Each with the session that must end first, or 0.
    std::set<std::pair<SessionId, InodeId>> interrupted_;
};

}  // namespace lumeofs::metad

// SPDX-License-Identifier: Apache-2.0
// Sessions, opens and leases of clients: Method::session requests (schema/meta.fbs).
//
// A session is opened and ended by log entries; between them it lives on renewals. One that is
// silent for kSessionTimeout becomes dormant (session_dormancy.cc). One that renews, and for as
// long neither obeys a recall nor says that it is at it, loses that inode by a lapse.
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
// A new leader answers no file operations before each live session has attached or has lapsed [26,
// 32]. An end and a lapse are *fences*: a committed entry, after which nothing that the session did
// is committed any more, so names and attributes are free; its files' data are when every chunkd
// has acknowledged that it refuses what the session sent, or may not serve any more [9].
// single-thread: the metad loop.
#pragma once

#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "metad/service/leader/leader.h"
#include "metad/service/sessions/directory_leases.h"
#include "metad/service/sessions/directory_news.h"
#include "metad/service/sessions/key_memory.h"
#include "metad/service/sessions/lock_service.h"

namespace lumeofs::metad {

class ConfigService;

// SessionService is large on purpose: opens, leases and fences all end with their session.
class SessionService {
public:
    SessionService(Leader& leader, ConfigService& configs);

    void handle(const std::shared_ptr<RpcPeer>& peer, const RpcRequest& request);
    // The link is gone; its sessions stay until their time is over.
    void peer_closed(const RpcPeer* peer);

    bool recovering() const { return recovering_; }
    // Calls `go` when recovery is over, at once if it is.
    void when_recovered(std::function<void()> go);
    // True: a mirror is applying a cut (M1), and `again` is called after that.
    template <typename Again>
    bool holds_back(Again again) {
        if (!leader_.directive(Directive::mirror)) return false;
        held_back_.emplace_back(std::move(again));
        return true;
    }
    void let_through() {
        for (const Task& again : std::exchange(held_back_, {})) again();
    }
    // Registers the open and, if the session is alone or `shares`, gives the lease: fills lease,
    // grant_number, and grants and data of the layout. Requires: claimed for data, inode exists.
    void complete_open(LiveSession& session,
                       InodeId ino,
                       bool writer,
                       wire::MetaReplyT* reply,
                       bool shares = false);
    // Every 100 ms or so: recalls that are not obeyed, silent sessions, fences that are complete.
    void tick();
    // Ends a session as if it had fallen silent: when its leases have run out [9].
    void evict(SessionId id, std::function<void()> fenced);
    // Ends a dormant session unless its client may have unwritten changes (Errc::notempty).
    // Errc::unavailable while that is under way. Other sessions are left alone.
    Status end_if_dormant(const SessionRow& row, const std::string& reason);
    const DirectiveRow* dormancy(SessionId id) const;  // null: it is neither asleep nor waking
    bool is_asleep(SessionId id) const;
    // The dormant sessions that are not in the leader's registry.
    const std::map<SessionId, LiveSession>& parked() const { return parked_; }
    // The answer for a session that is not active.
    Status why_inactive(SessionId id) const;
    LockService& locks() { return locks_; }
    DirectoryNews& news() { return news_; }
    DirectoryLeases& directories() { return directories_; }
    Gates& gates() { return gates_; }
    KeyMemory& memory() { return memory_; }

    // Nothing can land any more of what sessions may have sent that have lost the inode, or that
    // this leader does not know.
    bool data_settled(InodeId ino) const;
    void when_data_settled(InodeId ino, std::function<void()> go);
    // The files whose writer was fenced since the last call, possibly with uncommitted writes.
    std::set<InodeId> take_interrupted();

private:
    using Answer = std::function<void(const wire::MetaReplyT&)>;

    void open_session(const std::shared_ptr<RpcPeer>& peer,
                      const wire::OpenSessionT& op,
                      const Answer& answer);
    Result<std::unique_ptr<wire::ExportT>> export_of(const RpcPeer& peer) const;
    Status check_share(const RpcPeer& peer, const wire::SessionRequestT& request);
    bool is_allowed(SessionId id, InodeId ino, bool writes, const Answer& refuse);
    Lease declared_lease(SessionId id, const wire::OpenRecordT& open) const;
    std::vector<InodeId> declare(LiveSession& session);
    void cut_tails(SessionId id,
                   const std::vector<InodeId>& lost,
                   std::function<void(bool ok)> done);
    void end_attach(SessionId id,
                    uint64_t number,
                    const std::vector<InodeId>& lost,
                    const Answer& answer);
    void attach(const std::shared_ptr<RpcPeer>& peer,
                SessionId id,
                const wire::AttachT& op,
                const Answer& answer);
    void renew(LiveSession& session, const wire::RenewT& op, const Answer& answer);
    void close_session(SessionId id, const Answer& answer);
    void open(SessionId id, const wire::OpenT& op, const Answer& answer);
    void acquire(SessionId id, const wire::AcquireLeaseT& op, const Answer& answer);
    void claim_for_writing(SessionId id, InodeId ino, ChunkSpan wanted, const Task& go);
    void share_pages(SessionId id, InodeId ino, const Answer& answer);
    void show(SessionId id, uint64_t look, wire::AttrT attr);
    void close(SessionId id, InodeId ino);
    void dispatch(const std::shared_ptr<RpcPeer>& peer,
                  const wire::SessionRequestT& request,
                  const Answer& answer);

    void fill_layout(SessionId id, InodeId ino, bool writable, wire::MetaReplyT* reply);

    // session_watch.cc: those that do not answer
    Nanos silence(Nanos last_heard) const;
    void press(Nanos now);
    void end(SessionId id, const std::string& reason);
    void lapse(SessionId id);
    void come_back(SessionId id);
    void propose(SessionId about, wire::CommandOpUnion op, std::function<void(bool ok)> done);
    void go_on_ending(SessionId id);
    void finish_end(SessionId id);
    bool fence_in_force(uint64_t number) const;
    void check_recovered();
    void watch_strangers();
    void press_soon();
    bool disobeyed(const PendingRecall& recall) const;
    void take(SessionId id, std::vector<InodeId> inodes);
    bool all_known() const;  // the data of all inodes is settled, and no stranger may come
    void settle_data();

    // session_dormancy.cc
    void record_dormancy(SessionId id, uint64_t phase);
    void on_silent(SessionId id);
    std::vector<InodeId> written_by(SessionId id) const;
    void park(SessionId id);
    void park_inherited();
    void unpark(SessionId id);
    bool has_lost_locks(const LiveSession& session, InodeId ino) const;
    Status resume(LiveSession& session, const wire::AttachT& op, std::vector<uint64_t>* lost_locks);
    void take_locks(SessionId id, const std::set<InodeId>& inodes);
    void watch_locks();
    void watch_dormant();

    Leader& leader_;
    ConfigService& configs_;
    LockService locks_;
    KeyMemory memory_;
    DirectoryNews news_{leader_};
    Gates gates_{leader_, [this] { return all_known(); }};
    DirectoryLeases directories_{leader_, gates_};
    bool recovering_ = true;
    bool pressing_soon_ = false;
    bool ticking_soon_ = false;
    Nanos last_tick_;
    Nanos listens_since_ = 0;  // it stood still before
    uint64_t strangers_fence_ = 0;
    std::map<InodeId, uint64_t> taken_;          // from sessions that have lapsed; by what fence
    std::deque<std::function<void()>> waiting_;  // for the end of the recovery
    std::vector<Task> held_back_;
    std::deque<std::pair<InodeId, std::function<void()>>> data_waiting_;  // for data_settled()
    std::set<SessionId> proposed_;  // an entry about them is under way
    std::map<SessionId, LiveSession> parked_;
    std::set<std::pair<SessionId, InodeId>>
        interrupted_;  // with the session that must end first, or 0
};

}  // namespace lumeofs::metad

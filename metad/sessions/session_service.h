// SPDX-License-Identifier: Apache-2.0
// SessionService: opens, attaches, renews and closes client sessions. It owns the other classes of
// this folder, and passes the remaining Method::session requests (schema/meta.fbs) on to them.
//
// A session is opened and ended by log entries; between them it lives on renewals. One that does
// not respond loses the files that others want (session_fencing.h), and becomes dormant after
// kSessionTimeout (dormant_sessions.h).
// single-thread: the metad loop.
#pragma once

#include <functional>
#include <memory>
#include <vector>

#include "metad/sessions/directory_leases.h"
#include "metad/sessions/directory_news.h"
#include "metad/sessions/dormant_sessions.h"
#include "metad/sessions/export_checks.h"
#include "metad/sessions/file_leases.h"
#include "metad/sessions/loan_recalls.h"
#include "metad/sessions/orphan_keeper.h"
#include "metad/sessions/read_grants.h"
#include "metad/sessions/state/clients.h"

namespace lumeofs::metad {

class SessionService {
public:
    // Answers a client that could not use a replica.
    using ReportChunk = std::function<void(
        const wire::ReportChunkT&, SessionId, std::function<void(Result<wire::MetaReplyT>)>)>;
    SessionService(Clients& clients, ReportChunk report_chunk);

    void handle(const std::shared_ptr<RpcPeer>& peer, const RpcRequest& request);
    // The attached session of a query or a mutation. Null: the request has been refused.
    LiveSession* asker_of(const RpcPeer& peer, SessionId id, const Responder& responder);
    // The link is gone; its sessions stay until their time is over.
    void peer_closed(const RpcPeer* peer) { dormant_.peer_closed(peer); }
    // Every 100 ms or so: recalls that are not obeyed, silent sessions, fences that are complete.
    void tick();
    // Ends a session as if it had fallen silent: when its leases have run out [9].
    void evict(SessionId id, std::function<void()> fenced);

    SessionRecovery& recovery() { return recovery_; }
    const SessionRecovery& recovery() const { return recovery_; }
    MirrorHoldBack& hold_back() { return hold_back_; }
    SessionFencing& fencing() { return fencing_; }
    DormantSessions& dormant() { return dormant_; }
    const DormantSessions& dormant() const { return dormant_; }
    FileLeases& files() { return files_; }
    OrphanKeeper& orphans() { return orphans_; }
    const OrphanKeeper& orphans() const { return orphans_; }
    LockService& locks() { return locks_; }
    DirectoryNews& news() { return news_; }
    DirectoryLeases& directories() { return directories_; }
    ReadGrants& read_grants() { return read_grants_; }
    LoanRecalls& loans() { return loans_; }
    Gates& gates() { return gates_; }
    KeyMemory& memory() { return memory_; }
    const ExportChecks& exports() const { return exports_; }

private:
    using Answer = SessionAnswer;

    void open_session(const std::shared_ptr<RpcPeer>& peer,
                      const wire::OpenSessionT& op,
                      const Answer& answer);
    Status check_share(const RpcPeer& peer, const wire::SessionRequestT& request);
    Lease declared_lease(SessionId id, const wire::OpenRecordT& open) const;
    std::vector<InodeId> declare(LiveSession& session);
    void end_attach(SessionId id,
                    uint64_t number,
                    const std::vector<InodeId>& lost,
                    const Answer& answer);
    void attach(const std::shared_ptr<RpcPeer>& peer,
                SessionId id,
                const wire::AttachT& op,
                const Answer& answer);
    void renew(LiveSession& session, const wire::RenewT& op, const Answer& answer);
    void acknowledge_recall(SessionId id, const wire::RecallAckT& ack);
    wire::MetaReplyT give_back(LiveSession& session, const wire::GiveBackT& op);
    void close_files(SessionId id, const wire::ReleaseT& op);
    void close_session(SessionId id, const Answer& answer);
    void dispatch(const std::shared_ptr<RpcPeer>& peer,
                  const wire::SessionRequestT& request,
                  const Answer& answer);

    Clients& clients_;
    LeaderCore& leader_ = clients_.leader;
    ReportChunk report_chunk_;
    LockService locks_;
    KeyMemory memory_;
    ExportChecks exports_{clients_};
    DirectoryNews news_{clients_};
    Gates gates_{clients_, [this] { return fencing_.all_known(); }};
    DirectoryLeases directories_{clients_, gates_};
    ReadGrants read_grants_{clients_, directories_};
    SessionRecovery recovery_{clients_};
    MirrorHoldBack hold_back_{leader_};
    SessionFencing fencing_{clients_, locks_, recovery_, [this] { tick(); }};
    DormantSessions dormant_{
        clients_,
        locks_,
        fencing_,
        {.tick_sessions = [this] { tick(); },
         .has_forfeited = [this](const LiveSession& one) { return orphans_.has_forfeited(one); }}};
    LoanRecalls loans_{clients_, fencing_};
    OrphanKeeper orphans_{clients_, dormant_};
    FileLeases files_{clients_, locks_, memory_, gates_, directories_, hold_back_, fencing_};
};

}  // namespace lumeofs::metad

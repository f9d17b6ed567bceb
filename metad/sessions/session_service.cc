// SPDX-License-Identifier: Apache-2.0
#include "metad/sessions/session_service.h"

#include <utility>

#include "common/base/planted_bug.h"
#include "common/wire/codec.h"
#include "common/wire/gateway_session.h"
#include "metad/leader/addresses.h"
#include "metad/namespace/files/writer_name.h"
#include "metad/sessions/export_guard.h"
#include "metad/sessions/preload.h"
#include "metad/sessions/stop_confirmations.h"

namespace lumeofs::metad {
namespace {

constexpr size_t kLostMax = kMaxBodyBytes / 16;  // that an answer has room for

// A client that cannot reach an online chunkd makes no progress where another client would.
void extend_recalls(Clients& clients, SessionId id, const wire::ObeyingT& op) {
    for (size_t i = 0; i < op.inodes.size(); ++i) {
        const NodeId node{i < op.unreachable.size() ? op.unreachable[i] : 0};
        if (clients.chunkds.state_of(node) != wire::NodeState::online)
            clients.leases.obeying(id, InodeId{op.inodes[i]}, clients.leader.loop.now());
    }
}

// Moves a session to a key of the same origin. The result makes the client repeat its Attach.
Status rekey(Clients& clients, SessionFencing& fencing, SessionId id, uint64_t credential) {
    if (!fencing.is_proposing(id)) {
        wire::ApplyOpenSessionT command;
        command.rekeys = id.value;
        command.credential = credential;
        wire::CommandOpUnion op;
        op.Set(std::move(command));
        fencing.propose(id, std::move(op), [&clients, id](bool) {
            LiveSession* session = clients.sessions.active(id);
            const auto row = clients.leader.state.session(id);
            if (!session || !row) return;
            session->credential = row->credential;
            session->attached = false;
        });
    }
    return Status(Errc::unavailable, "the session is changing its key");
}

wire::MetaReplyT take_read_leases(Clients& clients,
                                  LiveSession& session,
                                  const wire::GiveBackT& op) {
    wire::MetaReplyT reply;
    if (op.read_leases.empty()) return reply;
    reply.grant_number = ++session.grants;
    reply.kept = clients.readers.take_returned(session.id, op.read_leases, op.last_grant);
    return reply;
}

// The successor of a crashed client knows only the directories that its log needs.
void end_undeclared_leases(LeaseTable& leases, const LiveSession& session, Nanos now) {
    std::set<uint64_t> declared;
    for (const wire::OpenRecordT& open : session.declared) declared.insert(open.ino);
    for (const InodeId ino : leases.written()) {
        if (leases.held(session.id, ino) == Lease::write && !leases.has_open(session.id, ino) &&
            !declared.contains(ino.value))
            leases.give_back(session.id, ino, now);
    }
}

}  // namespace

SessionService::SessionService(Clients& clients, ReportChunk report_chunk)
    : clients_(clients), report_chunk_(std::move(report_chunk)), locks_(clients) {
    clients_.on_recall_from_absent = [this] { fencing_.press_soon(); };
    dormant_.park_inherited();
    recovery_.check();
}

LiveSession* SessionService::asker_of(const RpcPeer& peer,
                                      SessionId id,
                                      const Responder& responder) {
    LiveSession* session = clients_.session_of(peer, id);
    // An earlier connection may still deliver a mutation that the client has withdrawn since.
    if (session && session->attached && session->peer.get() == &peer) return session;
    const Status why =
        session ? Status(Errc::unavailable, "attach first") : dormant_.why_inactive(id);
    responder.reply_ok(error_reply(why.code(), why.text()));
    return nullptr;
}

void SessionService::handle(const std::shared_ptr<RpcPeer>& peer, const RpcRequest& request) {
    auto message = wire::decode<wire::SessionRequest>(request.body);
    if (!message) {
        request.responder.reply_ok(error_reply(Errc::protocol, message.status().text()));
        return;
    }
    const auto* opened = message->op.AsOpen();
    const Trace trace = leader_.requests->begin(wire::EnumNameSessionOp(message->op.type),
                                                SessionId{message->session},
                                                InodeId{opened ? opened->ino : 0});
    const bool recalls = opened != nullptr || message->op.AsAcquireLease() != nullptr;
    const Answer answer = [=, responder = request.responder, requests = leader_.requests](
                              const wire::MetaReplyT& reply) {
        requests->end(trace,
                      recalls ? &TimeParts::recall : &TimeParts::peers,
                      !is_failure(static_cast<Errc>(reply.errc)));
        responder.reply_ok(encoded(reply));
    };
    const auto asked = std::make_shared<const wire::SessionRequestT>(std::move(*message));
    // A leader that was deposed and does not know it yet must not renew or grant anything [26].
    const Task serve = [this, peer, answer, asked] {
        leader_.consensus.read_barrier(leader_.guarded([=, this](const Status& status) {
            if (!status.is_ok()) return answer(session_error(status.code(), status.text()));
            dispatch(peer, *asked, answer);
        }));
    };
    LiveSession* session = clients_.session_of(*peer, SessionId{asked->session});
    if (!session || preload(clients_, asked, serve)) return serve();
    // A mount cannot renew before its attach is answered.
    if (asked->op.AsAttach()) session->last_renewed = leader_.loop.now();
}

// Others may wait for all else that a session says, or its lease depends on it.
Status SessionService::check_share(const RpcPeer& peer, const wire::SessionRequestT& request) {
    const uint64_t key = peer.hello().login.credential;
    const wire::OpenT* open = request.op.AsOpen();
    if (open && memory_.is_full(key) &&
        !clients_.leases.has_open(SessionId{request.session}, InodeId{open->ino}))
        return Status(Errc::nfile, "the mounts of this key have too many files open");
    if ((request.op.AsAttach() || request.op.AsLocks()) && memory_.is_over(key))
        return Status(Errc::busy, "this key uses too much of the leader's memory");
    if ((open || request.op.AsOpenSession()) && !leader_.passes.may_work(key, 1))
        return Status(Errc::busy, Passes::kOverLimit);
    return {};
}

void SessionService::dispatch(const std::shared_ptr<RpcPeer>& peer,
                              const wire::SessionRequestT& request,
                              const Answer& answer) {
    if (const Status no = check_share(*peer, request); !no.is_ok())
        return answer(session_error(no));
    if (const auto* op = request.op.AsOpenSession()) return open_session(peer, *op, answer);
    const SessionId id{request.session};
    if (request.op.AsAttach() || request.op.AsCloseSession()) dormant_.unpark(id);
    LiveSession* session = clients_.session_of(*peer, id);
    if (!session) return answer(session_error(dormant_.why_inactive(id)));
    if (session->evicted)
        return answer(session_error(Errc::unavailable, "the session is being ended"));
    if (const auto* op = request.op.AsAttach()) return attach(peer, id, *op, answer);
    if (request.op.AsCloseSession()) return close_session(id, answer);
    // On another connection than the attached one it is late: what it undoes may be of later [27].
    if (!session->attached || session->peer != peer) {
        return answer(session_error(Errc::unavailable, "attach first"));
    }
    if (const auto* op = request.op.AsRenew()) return renew(*session, *op, answer);
    if (const auto* op = request.op.AsOpen()) {
        orphans_.open_files().requested(id, InodeId{op->ino});
        recovery_.when_done([this, id, op = *op, answer] { files_.open(id, op, answer); });
    } else if (const auto* release = request.op.AsRelease()) {
        close_files(id, *release);
        answer({});
    } else if (const auto* acquire_op = request.op.AsAcquireLease()) {
        recovery_.when_done(
            [this, id, op = *acquire_op, answer] { files_.acquire(id, op, answer); });
    } else if (const auto* pages = request.op.AsSharePages()) {
        recovery_.when_done(
            [this, id, ino = InodeId{pages->ino}, answer] { files_.share_pages(id, ino, answer); });
    } else if (const auto* locks = request.op.AsLocks()) {
        orphans_.open_files().requested(id, InodeId{locks->ino});
        clients_.leases.make_ordinary(id, InodeId{locks->ino});
        // A file may leave the export while it is open: its locks can still be given up.
        const bool is_open = clients_.leases.has_open(id, InodeId{locks->ino});
        const Status inside = ExportGuard(clients_, id).check_inside(InodeId{locks->ino});
        answer(is_open || inside.is_ok() ? locks_.declare(*session, *locks)
                                         : session_error(inside));
    } else if (const auto* back = request.op.AsGiveBack()) {
        answer(give_back(*session, *back));
    } else if (const auto* ack = request.op.AsRecallAck()) {
        wire::MetaReplyT reply;
        if (ack->kind == wire::RecallKind::revoke) {
            reply.yields = clients_.leases.prepare_yield(id, InodeId{ack->ino}, ack->recall);
        } else {
            acknowledge_recall(id, *ack);
        }
        answer(reply);
    } else if (const auto* known = request.op.AsShown()) {
        for (uint64_t ino : known->directories)
            DirectoryNews::shown(*clients_.sessions.active(id), InodeId{ino});
        answer({});
    } else if (const auto* shown = request.op.AsShow()) {
        if (shown->attr) files_.show(id, shown->look, *shown->attr);
        answer({});
    } else if (const auto* obeying = request.op.AsObeying()) {
        extend_recalls(clients_, id, *obeying);
        answer({});
    } else if (const auto* report = request.op.AsReportChunk()) {
        report_chunk_(*report, id, [answer](const Result<wire::MetaReplyT>& reply) {
            answer(reply ? *reply : session_error(reply.code(), reply.status().text()));
        });
    } else {
        answer(
            session_error(Errc::protocol, "a session request without an operation that is known"));
    }
}

wire::MetaReplyT SessionService::give_back(LiveSession& session, const wire::GiveBackT& op) {
    const Nanos now = leader_.loop.now();
    if (op.yields) {
        wire::MetaReplyT reply;
        reply.yields = clients_.leases.yield(session.id, InodeId{op.ino}, now);
        return reply;
    }
    clients_.leases.give_back(session.id, InodeId{op.ino}, now);
    for (uint64_t ino : op.others) clients_.leases.give_back(session.id, InodeId{ino}, now);
    return take_read_leases(clients_, session, op);
}

void SessionService::close_files(SessionId id, const wire::ReleaseT& op) {
    std::vector<InodeId> closed{InodeId{op.ino}};
    for (const uint64_t ino : op.others) closed.emplace_back(ino);
    for (const InodeId ino : closed) files_.close(id, ino);
    orphans_.check_closed(id, closed);
}

void SessionService::acknowledge_recall(SessionId id, const wire::RecallAckT& ack) {
    if (ack.kind == wire::RecallKind::drop) {
        clients_.readers.acknowledge(id, InodeId{ack.ino}, ack.recall);
    } else if (ack.kind == wire::RecallKind::moved || ack.kind == wire::RecallKind::removed) {
        news_.followed(id, ack.recall);
    } else if (ack.kind == wire::RecallKind::executing || ack.kind == wire::RecallKind::writing) {
        files_.programs().answered(id, ack);
    } else {
        clients_.leases.acknowledge(id, InodeId{ack.ino}, ack.recall, leader_.loop.now());
    }
}

void SessionService::open_session(const std::shared_ptr<RpcPeer>& peer,
                                  const wire::OpenSessionT& op,
                                  const Answer& answer) {
    if (!leader_.state.is_bootstrapped()) {
        return answer(session_error(Errc::unavailable, "the cluster is being set up"));
    }
    if (leader_.settings.group == 0) {
        const Result<uint32_t> group = group_for(*leader_.cluster, peer->hello(), op.volume);
        if (!group) return answer(session_error(group.status()));
        if (*group != 0) return answer(way_to_group(*leader_.cluster, *group));
    }
    if (const auto exported = exports_.for_new_session(*peer); !exported)
        return answer(session_error(Errc::acces, exported.status().text()));
    wire::ApplyOpenSessionT command;
    command.credential = peer->hello().login.credential;
    const auto is_his = [&command](const auto& one) {
        return command.credential != 0 && one.second.credential == command.credential;
    };
    if (std::ranges::count_if(clients_.sessions, is_his) >= kMaxSessions / 2)
        return answer(session_error(Errc::busy, "this key has half of all sessions"));
    // Gateways open a session for each key in use, and must leave room for mounts. A gateway that
    // has to wait closes its idle sessions.
    if (op.mount == wire::kGatewayClient && leader_.state.totals().sessions >= kMaxSessions / 4 * 3)
        return answer(session_error(Errc::busy, "the cluster has no more sessions for S3 keys"));
    command.client_id_high = op.client_id_high;
    command.client_id_low = op.client_id_low;
    command.host = op.host;
    command.mount = op.mount;
    wire::CommandOpUnion command_op;
    command_op.Set(std::move(command));
    const auto applied = [this, peer, answer](const Result<wire::MetaReplyT>& opened) {
        if (!opened) return answer(session_error(opened.code(), opened.status().text()));
        wire::MetaReplyT reply = *opened;
        if (reply.errc == 0) {
            const SessionId id{reply.session};
            // A session that is new holds nothing: nothing to declare. One that was there when this
            // leader came must attach all the same: this may be a late repeat of its first request.
            dormant_.unpark(id);
            const bool is_new = !clients_.sessions.contains(id);
            LiveSession& session = clients_.sessions.enroll(id);
            if (is_new) {
                auto exported = exports_.for_new_session(*peer);
                session.peer = peer;
                session.credential = peer->hello().login.credential;
                session.writer = id;
                session.known = true;
                session.attached = exported.is_ok();
                if (exported) session.exported = std::move(*exported);
            }
            reply.keys = leader_.passes.give(peer->hello(), nullptr);
            fill_nodes(leader_, clients_.chunkds, &reply);
            recovery_.check();
        }
        answer(reply);
    };
    leader_.propose(std::move(command_op), applied);
}

// A lease that the session may have given back already: by what the state says of that commit.
Lease SessionService::declared_lease(SessionId id, const wire::OpenRecordT& open) const {
    wire::MetaReplyT stored;
    const bool released =
        open.release_sequence != 0 &&
        leader_.state.check_slot(id, open.release_slot, open.release_sequence, &stored) ==
            SlotCheck::repeat &&
        stored.errc == 0;
    return released ? Lease::none : static_cast<Lease>(open.lease);
}

void SessionService::attach(const std::shared_ptr<RpcPeer>& peer,
                            SessionId id,
                            const wire::AttachT& op,
                            const Answer& answer) {
    LiveSession& session = *clients_.sessions.active(id);
    if (op.number < session.last_attach) {
        return answer(session_error(Errc::superseded, "a later attach came first"));
    }
    auto exported = exports_.for_attach(id, *peer);
    if (!exported) return answer(session_error(exported.status()));
    if (const uint64_t key = peer->hello().login.credential;
        session.credential != 0 && session.credential != key)
        return answer(session_error(rekey(clients_, fencing_, id, key)));
    if (op.number > session.last_attach) {
        session.declared = std::vector<wire::OpenRecordT>();
        session.declared_bytes = 0;
    }
    session.last_attach = op.number;
    session.last_renewed = leader_.loop.now();
    for (const auto& open : op.opens)
        session.declared_bytes += KeyMemory::bytes_of(session.declared.emplace_back(*open));
    if (op.more) return answer({});
    std::vector<uint64_t> lost_locks;
    if (const Status wait = dormant_.resume(session, &lost_locks); !wait.is_ok()) {
        wire::MetaReplyT refusal = session_error(wait);
        refusal.lost = std::move(lost_locks);
        return answer(refusal);
    }
    // Its writes from before a lapse must not land on those from now on [10], and a file that is
    // being taken from it is not its own any more.
    const auto row = leader_.state.session(id);
    if (row && writer_name(*row).value == op.crashed_writer)
        fencing_.lapse(id, "its client has crashed, and is restarted");
    const bool lapsing = session.lapse == Lapse::wanted || fencing_.is_proposing(id) || !row ||
                         (row->lapsed != 0 && !clients_.chunkds.fence_in_force(row->fence_number));
    if (lapsing) {
        return answer(session_error(Errc::unavailable, "its lapse is not in force yet"));
    }
    if (row->lapsed != 0) session.lapse = Lapse::told;
    session.peer = peer;
    session.exported = std::move(*exported);
    session.news.wanted = op.directory_news;
    directories_.declare_cached(session);
    // A lease that was granted in an answer which the client had not got when it sent this is not
    // declared and ends below: a repeat of the request must not be told of it again.
    session.answered.clear();
    session.locks_serial = std::max(session.locks_serial, op.locks_serial);
    if (op.crashed_writer != 0) end_undeclared_leases(clients_.leases, session, leader_.loop.now());
    const std::vector<InodeId> lost = declare(session);
    orphans_.open_files().attached(id);
    orphans_.processes().attached(session, op.process.get());
    session.outage = {.resumes = true};
    locks_.stop_expecting(id);
    if (lost.size() > kLostMax) {
        fencing_.end(id, "others have had more of its leases than an answer can say");
        return answer(session_error(Errc::no_session, "the session was ended"));
    }
    fencing_.cut_tails(id, lost, [this, id, lost, answer, number = op.number](bool ok) {
        if (ok) return end_attach(id, number, lost, answer);
        answer(session_error(Errc::unavailable,
                             "what it wrote to a file that it lost is not cut yet"));
    });
}

// Takes over what the session says it holds. A lease that is not here is free only if this leader
// has not known the session before, and the inode was not taken from it since it has lapsed [26].
// Returns the others: lost.
std::vector<InodeId> SessionService::declare(LiveSession& session) {
    const SessionId id = session.id;
    const Nanos now = leader_.loop.now();
    const auto row = leader_.state.session(id);
    const auto taken = [&](InodeId ino) {
        return row && row->lapsed != 0 && leader_.state.taken(ino) > row->lapsed;
    };
    LeaseTable& leases = clients_.leases;
    std::vector<InodeId> lost;
    std::set<InodeId> declared;
    ExportGuard guard(clients_, id);
    session.declared_bytes = 0;
    for (const wire::OpenRecordT& open : std::exchange(session.declared, {})) {
        const InodeId ino{open.ino};
        const Lease mode = declared_lease(id, open);
        if (!guard.may_declare(ino, mode == Lease::write)) {
            lost.push_back(ino);
            continue;
        }
        if (open.readers + open.writers > 0) leases.add_opener(id, ino, open.writers > 0);
        if (open.executes) leases.set_use(id, ino, FileUse::execute, true);
        declared.insert(ino);
        leases.make_ordinary(id, ino);
        locks_.attached(session, open);
        if (open.abandoned) lost.push_back(ino);
        if (mode == Lease::none) {
            leases.give_back(id, ino, now);
            continue;
        }
        // An inode that is not there yet gets its lease with the batch that makes it.
        if (leases.held_or_yielded(id, ino) != Lease::none) continue;
        const bool exists = bool(leader_.state.directory_of(ino));
        if (!exists && (!row || row->lapsed == 0 || leader_.state.may_make(id, ino))) continue;
        const bool free = exists && !session.known && !taken(ino) && !dormant_.find(id);
        if (free && leases.grantable(id, ino, mode, ChunkSpan::of(open))) {
            leases.grant(id, ino, mode, ChunkSpan::of(open));
            if (mode == Lease::write) clients_.readers.recall_all_but(id, ino, now);  // N1
        } else {
            lost.push_back(ino);
        }
    }
    leases.abandon_passive(id);
    for (InodeId ino : leases.opened_by(id)) {
        if (declared.contains(ino)) {
            continue;  // an open that was in doubt: asked again by the client
        }
        files_.close(id, ino);
    }
    return lost;
}

void SessionService::end_attach(SessionId id,
                                uint64_t number,
                                const std::vector<InodeId>& lost,
                                const Answer& answer) {
    LiveSession* session = clients_.sessions.active(id);
    if (!session) return answer(session_error(Errc::no_session, "the session was ended"));
    if (number < session->last_attach) {
        return answer(session_error(Errc::superseded, "a later attach came first"));
    }
    if (session->lapse == Lapse::wanted || session->lapse == Lapse::committed) {
        return answer(session_error(Errc::unavailable, "it has lapsed meanwhile"));
    }
    session->attached = session->known = true;
    wire::MetaReplyT reply;
    for (InodeId ino : lost) reply.lost.push_back(ino.value);
    reply.lease_time_ns = static_cast<uint64_t>(leader_.lease_lengths.granted_to_clients());
    reply.cluster_time_ns = leader_.cluster_time();
    reply.clock_lead_ns = leader_.clock_lead();
    reply.roomy = clients_.chunkds.is_roomy();
    reply.nearly_full = !reply.roomy && clients_.chunkds.is_nearly_full();
    reply.logs_changes = leader_.state.logs_changes();
    session->writer = writer_name(*leader_.state.session(id));
    reply.writer = session->writer.value;
    reply.fences_writers = true;
    if (session->exported) reply.exported = std::make_unique<wire::ExportT>(*session->exported);
    if (session->peer) reply.keys = leader_.passes.give(session->peer->hello(), nullptr);
    fill_nodes(leader_, clients_.chunkds, &reply);
    answer(reply);
    clients_.leases.resend(leader_.loop.now(), 0);
    clients_.readers.resend(leader_.loop.now(), 0);
    recovery_.watch_strangers();
    recovery_.check();
}

void SessionService::renew(LiveSession& session, const wire::RenewT& op, const Answer& answer) {
    // It has had the answer to its attach, and so knows what it has lost: what it holds now counts
    // for the next leader too.
    if (session.lapse == Lapse::told) fencing_.come_back(session.id);
    wire::MetaReplyT reply;
    if (!session.overdue) {
        session.last_renewed = leader_.loop.now();
        reply.lease_time_ns = static_cast<uint64_t>(leader_.lease_lengths.granted_to_clients());
    }
    reply.cluster_time_ns = leader_.cluster_time();
    reply.clock_lead_ns = leader_.clock_lead();
    reply.roomy = clients_.chunkds.is_roomy();
    reply.nearly_full = !reply.roomy && clients_.chunkds.is_nearly_full();
    reply.logs_changes = leader_.state.logs_changes();
    reply.nodes_version = leader_.state.nodes_version();
    if (op.nodes_version != reply.nodes_version) {
        reply.nodes = node_addresses(leader_, clients_.chunkds, op.nodes_version);
    }
    reply.keys = leader_.passes.give(session.peer->hello(), op.keys.get());
    if (op.keys) session.key_generation = op.keys->generation;
    orphans_.open_files().renewed(session, op, &reply);
    orphans_.processes().renewed(session.id, op, &reply);
    session.traffic.note(op, leader_.loop.now());
    reply.stop = note_stop_report(clients_, session, op);
    reply.wants_activity = leader_.loop.now() < session.traffic.activity_wanted_until;
    answer(reply);
}

// A clean close: the client has had an answer to everything that it wrote, so nothing of it can be
// under way and no fence is needed.
void SessionService::close_session(SessionId id, const Answer& answer) {
    clients_.sessions.at(id).ending = true;
    wire::ApplyEndSessionT command;
    command.session = id.value;
    command.reason = "closed";
    wire::CommandOpUnion op;
    op.Set(std::move(command));
    fencing_.propose(id, std::move(op), [this, id, answer](bool ok) {
        // In doubt: fencing_.go_on_ending() ends it.
        if (!ok)
            return answer(session_error(Errc::unavailable, "the end of the session is in doubt"));
        // A client that stops need not release its files first.
        const std::vector<InodeId> opened = clients_.leases.opened_by(id);
        fencing_.finish_end(id);
        orphans_.check_closed(id, opened);
        answer({});
    });
}

void SessionService::evict(SessionId id, std::function<void()> fenced) {
    const auto row = leader_.state.session(id);
    if (!row || row->state != SessionState::live) return fenced();
    dormant_.unpark(id);
    if (LiveSession* session = clients_.sessions.active(id)) {
        session->evicted = true;
        if (leader_.loop.now() - session->last_renewed > leader_.settings.client_lease) {
            fencing_.end(id, "evicted by an administrator");
        }
    }
    leader_.loop.after(kBeat / 4, leader_.guarded([this, id, fenced] { evict(id, fenced); }));
}

void SessionService::tick() {
    fencing_.enforce_recalls();
    clients_.leases.sweep_abandoned();
    std::vector<SessionId> silent, absent, ending, revoked;
    for (const auto& [id, session] : clients_.sessions) {
        const Nanos silent_for = fencing_.silence(session.last_renewed);
        if (session.ending) {
            ending.push_back(id);
        } else if (!session.evicted && leader_.passes.has_ended(session.credential)) {
            revoked.push_back(id);
        } else if (silent_for > kSessionTimeout) {
            silent.push_back(id);
        } else if (session.lapse == Lapse::wanted ||
                   (recovery_.is_running() && !session.known && session.lapse != Lapse::committed &&
                    silent_for > leader_.settings.client_lease)) {
            absent.push_back(id);
        }
    }
    for (SessionId id : revoked) evict(id, [] {});
    for (SessionId id : memory_.count(clients_, locks_)) evict(id, [] {});
    for (SessionId id : silent) dormant_.on_silent(id);
    for (SessionId id : absent) {
        if (planted_bug("metad.absent_is_ended"))
            fencing_.end(id, "it has not attached");
        else
            fencing_.lapse(id);
    }
    for (SessionId id : ending) fencing_.go_on_ending(id);
    fencing_.settle_data();
    dormant_.tick();
    exports_.tick();
}

}  // namespace lumeofs::metad

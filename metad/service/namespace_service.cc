// SPDX-License-Identifier: Apache-2.0
#include "metad/service/namespace_service.h"

#include <sys/stat.h>

#include <algorithm>
#include <map>
#include <utility>

#include "common/base/log.h"
#include "common/base/planted_bug.h"
#include "common/wire/codec.h"
#include "common/wire/footprint.h"
#include "metad/service/mirror_service.h"
#include "metad/service/sessions/conflicts.h"
#include "metad/service/sessions/export_guard.h"
#include "metad/service/sessions/recovery_directories.h"

namespace lumeofs::metad {

struct NamespaceService::Running {
    wire::MutationT mutation;
    SessionId session;
    std::vector<InodeId> targets;  // leases to recall; blocked up to `claimed`
    size_t claimed = 0;
    InodeId source;  // as in wire::Footprint
    bool takes_all_leases = false;
    std::vector<InodeId> touched;      // all inodes that it changes: read leases to recall
    std::vector<InodeId> directories;  // that it moves or removes: others are told afterwards
    bool readers_blocked = false;
    bool is_repeat = false;
    bool replays = false;  // `mutation.op` is a copy of the first operation of its batch
    size_t recalling = 0;  // of `touched`, not answered yet
    int attempts = 0;
    Gates::GatePtr gate;
    OwnDone own;  // of a mutation without a session
    std::function<Status()> own_check;
    Trace trace;
};

namespace {

void sort_unique(std::vector<InodeId>& inodes) {
    std::sort(inodes.begin(), inodes.end());
    inodes.erase(std::unique(inodes.begin(), inodes.end()), inodes.end());
}

// Of our own reply: no need to verify it.
Errc errc_of(const Bytes& reply) {
    return static_cast<Errc>(flatbuffers::GetRoot<wire::MetaReply>(reply.data())->errc());
}

bool has_grants(const wire::MetaReply& reply) {
    for (flatbuffers::uoffset_t i = 0; reply.outcomes() && i < reply.outcomes()->size(); ++i) {
        if (has_grants(*reply.outcomes()->Get(i))) return true;
    }
    return reply.grants() && reply.grants()->size() > 0;
}

// A mount that has lapsed may be dead, and its host at work again. If it lives, it asks anew.
Status check_asker(Leader& leader, SessionId id, const wire::MutationOpUnion& op) {
    const LiveSession* session = leader.sessions.active(id);
    if (!session) return Status(Errc::no_session, "the session was ended");
    if (session->lapse == Lapse::committed) return Status(Errc::unavailable, "attach first");
    if (leader.passes.has_ended(session->credential)) return Status(Errc::acces);
    return ExportGuard(leader, id).check(op);
}

}  // namespace

// An export of the configuration is that of the address from which the session has attached.
LiveSession* NamespaceService::asker_of(const RpcPeer& peer,
                                        SessionId id,
                                        const Responder& responder) {
    LiveSession* session = leader_.session_of(peer, id);
    // An earlier connection may still deliver a mutation that the client has withdrawn since.
    const bool is_elsewhere = session && session->peer.get() != &peer &&
                              (session->outage.resumes || !leader_.settings.exports->empty());
    if (session && session->attached && !is_elsewhere) return session;
    const Status why =
        session ? Status(Errc::unavailable, "attach first") : sessions_.why_inactive(id);
    responder.reply_ok(error_reply(why.code(), why.text()));
    return nullptr;
}

void NamespaceService::handle_mutation(const RpcPeer& peer, const RpcRequest& request) {
    auto message = wire::decode<wire::Mutation>(request.body);
    if (!message) {
        request.responder.reply_ok(error_reply(Errc::protocol, message.status().text()));
        return;
    }
    auto run = std::make_shared<Running>();
    run->mutation = std::move(*message);
    run->session = SessionId{run->mutation.session};
    LiveSession* session = asker_of(peer, run->session, request.responder);
    if (!session) return;
    const uint32_t slot = run->mutation.slot;
    if (slot >= kSlotsPerSession) {
        request.responder.reply_ok(error_reply(Errc::protocol, "no such slot"));
        return;
    }
    if (Errc e = StateMachine::check_bounds(run->mutation); e != Errc::ok) {
        request.responder.reply_ok(error_reply(e, "the request names too much at once"));
        return;
    }
    if (auto it = session->in_flight.find(slot); it != session->in_flight.end()) {
        if (it->second.sequence == run->mutation.sequence) {
            it->second.waiting.push_back(request.responder);  // a repeat of one under way joins it
        } else {
            request.responder.reply_ok(error_reply(Errc::superseded, "the slot is in use"));
        }
        return;
    }
    const uint64_t count = run->mutation.batch ? run->mutation.batch->ops.size() : 1;
    // A recall may wait for a write-back.
    if (!leader_.passes.may_work(session->credential, count) &&
        !wire::is_write_back(run->mutation.op))
        return request.responder.reply_ok(error_reply(Errc::busy, Passes::kOverLimit));
    ExportGuard(leader_, run->session).take_in(&run->mutation);
    if (const auto& batch = run->mutation.batch; batch && batch->replay && !batch->ops.empty()) {
        run->replays = wire::fits_batch(batch->ops.front()->op);
        run->mutation.op = batch->ops.front()->op;
        // A logged directory comes with a write lease, so gates must treat it like an opened file.
        if (auto* make = run->mutation.op.AsMake())
            make->open_flags |= static_cast<uint32_t>(wire::OpenFlags::write);
    }
    strip_for_format(leader_.format(), &run->mutation);
    confine_quota_exemption(leader_, &run->mutation);
    const char* name =
        run->mutation.batch ? "Batch" : wire::EnumNameMutationOp(run->mutation.op.type);
    run->trace = leader_.requests->begin(name, run->session);
    session->operations.add(count, run->trace.began);
    session->in_flight[slot] = {run->mutation.sequence, {request.responder}};
    sessions_.when_recovered(leader_.guarded([this, run] { start(run); }));
}

void NamespaceService::carry_out(wire::MutationOpUnion op,
                                 OwnDone done,
                                 std::function<Status()> check) {
    auto run = std::make_shared<Running>();
    run->mutation.op = std::move(op);
    run->own = std::move(done);
    run->own_check = check ? std::move(check) : [] { return Status(); };
    run->trace = leader_.requests->begin(wire::EnumNameMutationOp(run->mutation.op.type), {});
    sessions_.when_recovered(leader_.guarded([this, run] { start(run); }));
}

// True: it is not to be carried out. Its session has ended, or its slot has the answer.
bool NamespaceService::is_answered(const RunningPtr& run) {
    LiveSession* session = leader_.sessions.active(run->session);
    const auto with = [&](const Bytes& reply) {
        finish(run, reply);
        return true;
    };
    if (!session) return with(error_reply(Errc::no_session, "the session was ended"));
    wire::MetaReplyT stored;
    const wire::MutationT& mutation = run->mutation;
    const SlotCheck seen =
        leader_.state.check_slot(run->session, mutation.slot, mutation.sequence, &stored);
    if (seen == SlotCheck::fresh) return false;
    run->is_repeat = true;
    if (seen == SlotCheck::superseded)
        return with(error_reply(Errc::superseded, "a later request used the slot"));
    const auto answered = session->answered.find(mutation.slot);
    if (answered != session->answered.end() && answered->second.sequence == mutation.sequence)
        return with(answered->second.reply);
    const bool opens = stored.attr && mutation.op.AsMake();
    if (opens && revoke_covers(run, {InodeId{stored.attr->ino}})) return true;
    return with(with_volatile_parts(run, encoded(stored)));
}

void NamespaceService::start(const RunningPtr& run) {
    if (!run->own && is_answered(run)) return;
    const wire::MutationT& mutation = run->mutation;
    if (mutation.batch && !run->replays) return propose_batch(run);
    if (wire::MirrorStepT* step = run->mutation.op.AsMirrorStep()) {
        if (const Status no = mirror_.prepare(run->session, step); !no.is_ok())
            return finish(run, error_reply(no.code(), no.text()));
    }
    if (const Status no = ExportGuard(leader_, run->session).check(mutation.op); !no.is_ok())
        return finish(run, error_reply(no.code(), no.text()));
    if (!leader_.consensus.has_room() && leader_.state.needs_room(mutation)) {
        return finish(run, error_reply(Errc::nospc, "the metadata disks are full"));
    }
    if (const auto* make = mutation.op.AsMake(); make && make->recovery) {
        return register_recovery_directory(
            leader_, &run->mutation, [this, run](const Status& status) {
                status.is_ok() ? start(run)
                               : finish(run, error_reply(status.code(), status.text()));
            });
    }
    const wire::Footprint print = wire::footprint_of(mutation.op);
    run->takes_all_leases = print.takes_all_leases && !planted_bug("metad.clone_leaves_lease");
    const InodeId leased = print.write_lease;
    if (leased && !run->replays && !leader_.leases.permits(run->session, leased, mutation.op)) {
        return finish(run, error_reply(Errc::recall, "take the write lease first"));
    }
    if (++run->attempts > 100) {
        return finish(run, error_reply(Errc::unavailable, "the names keep changing; try again"));
    }
    run->targets = leader_.state.lease_targets(mutation.op);
    run->touched = run->targets;
    for (const auto& name : print.names) run->touched.push_back(name.parent);
    sort_unique(run->touched);
    if (revoke_covers(run, run->touched)) return;
    run->source = print.source;
    if (print.source && revoke_covers(run, {print.source})) return;
    if (print.source) run->targets.push_back(print.source);
    sort_unique(run->targets);
    run->claimed = 0;
    leader_.requests->mark(run->trace, &TimeParts::queue);
    claim_next(run);
}

// True: the mutation starts over when another session has sent its log.
bool NamespaceService::revoke_covers(const RunningPtr& run, const std::vector<InodeId>& inodes) {
    return sessions_.directories().revoke_covers(run->session, inodes, [this, run] { start(run); });
}

void NamespaceService::propose_batch(const RunningPtr& run) {
    wire::ApplyMutationT command;
    command.mutation = std::make_unique<wire::MutationT>(run->mutation);
    command.trash_ns = leader_.settings.trash;
    sessions_.directories().check(run->session, command.mutation->batch.get());
    command.mutation->op.Reset();
    if (run->replays) {
        command.mutation->batch->ops.front()->refused = 0;
        run->directories = sessions_.news().concerned(run->mutation);
        sessions_.gates().proposed(run->mutation.op);
    }
    ExportGuard(leader_, run->session).check(command.mutation->batch.get());
    std::map<uint64_t, InodeId> heirs;  // inodes of this batch, and whose policy they get
    const auto like = [&heirs](uint64_t ino) {
        return heirs.contains(ino) ? heirs[ino] : InodeId{ino};
    };
    const Nanos latest = leader_.latest_time();
    for (const auto& logged : command.mutation->batch->ops) {
        logged->time_ns = std::min(logged->time_ns, latest);
        logged->placements.clear();
        if (const auto* make = logged->op.AsMake(); make && leader_.state.has_policies())
            heirs[logged->ino] = like(make->parent);
        auto* allocate = logged->op.AsAllocate();
        if (!allocate || logged->refused != 0 || !wire::fits_batch(logged->op)) continue;
        // The file may not be there yet, so each piece gets a place.
        std::vector<uint32_t> indices;
        for (uint32_t i = 0; i < allocate->count; ++i) indices.push_back(allocate->first + i);
        logged->refused = static_cast<uint16_t>(
            place_chunks(leader_, like(allocate->ino), indices, &logged->placements).code());
        prepare_spares(leader_, like(allocate->ino), allocate, &logged->placements);
    }
    wire::CommandOpUnion op;
    op.Set(std::move(command));
    leader_.propose_raw(std::move(op), [this, run](const Result<Bytes>& bytes) {
        if (bytes.code() == Errc::not_leader) run->gate.reset();
        if (run->replays && bytes.code() != Errc::not_leader)
            sessions_.gates().applied(run->mutation.op);
        if (!bytes) return applied(run, bytes);
        auto reply = wire::decode<wire::MetaReply>(*bytes);
        if (LiveSession* session = leader_.sessions.active(run->session); session && reply) {
            sessions_.directories().applied(*session, *run->mutation.batch, *reply);
            announce_chunks(leader_, *reply);
        }
        unblock(run);
        const bool failed =
            !reply || (!reply->outcomes.empty() && reply->outcomes.front()->op == 0);
        if (!failed && !run->directories.empty())
            sessions_.news().tell(run->mutation, run->directories, [] {});
        finish(run, *bytes);
    });
}

// In ascending order of inodes, each blocked once it is ours: two mutations cannot wait for each
// other in a circle. Inodes whose lease this very session holds are claimed the same way: it
// costs nothing and keeps others from getting a lease while the command is on its way.
void NamespaceService::claim_next(const RunningPtr& run) {
    if (run->claimed == run->targets.size()) return recall_readers(run);
    const InodeId ino = run->targets[run->claimed];
    const auto claimed = [this, run, ino] {
        leader_.leases.block(ino);
        ++run->claimed;
        claim_next(run);
    };
    const Nanos now = leader_.loop.now();
    // A clone takes even the asker's own [85 a right outlives the clone].
    const Lease own = leader_.leases.held(run->session, ino);
    if (ino == run->source && own == Lease::read) return claimed();
    if (run->takes_all_leases)
        return leader_.leases.claim({}, ino, Claim::data, now, leader_.guarded(claimed));
    if (leader_.leases.may_skip_claim(run->session, ino, run->mutation.op)) return claimed();
    leader_.leases.claim(run->session, ino, Claim::change, now, leader_.guarded(claimed));
}

// The read leases of all others on what it changes, all at once: nobody who is recalled waits for
// anything but time.
void NamespaceService::recall_readers(const RunningPtr& run) {
    run->readers_blocked = true;
    for (InodeId ino : run->touched) leader_.readers.block(ino);
    run->recalling = 1;  // this very function
    const std::function<void()> recalled = leader_.guarded([this, run] {
        if (--run->recalling == 0) propose(run);
    });
    for (InodeId ino : run->touched) {
        ++run->recalling;
        leader_.readers.recall_others(run->session, ino, leader_.loop.now(), recalled);
    }
    recalled();
}

void NamespaceService::propose(const RunningPtr& run) {
    leader_.requests->mark(run->trace, &TimeParts::recall);
    if (const Status gone =
            run->own ? run->own_check() : check_asker(leader_, run->session, run->mutation.op);
        !gone.is_ok()) {
        unblock(run);
        return finish(run, error_reply(gone.code(), gone.text()));
    }
    // While we waited a name may have come to mean another inode, or somebody got a lease.
    const auto is_new = [&](InodeId ino) { return !std::ranges::binary_search(run->targets, ino); };
    const auto is_leased = [&](InodeId ino) {
        return sessions_.directories().is_covered(run->session, ino) ||
               (leader_.readers.others_have(run->session, ino) &&
                !planted_bug("ns.no_read_recall"));
    };
    if (std::ranges::any_of(leader_.state.lease_targets(run->mutation.op), is_new) ||
        std::ranges::any_of(run->touched, is_leased)) {
        unblock(run);
        return start(run);
    }
    // A write of a lapsed session that landed after the clone would show in both files [85].
    for (InodeId ino : run->targets) {
        if (!run->takes_all_leases || sessions_.data_settled(ino)) continue;
        unblock(run);
        return sessions_.when_data_settled(ino, [this, run] { start(run); });
    }
    if (sessions_.gates().stops(run->mutation, run->gate)) {
        unblock(run);
        return sessions_.gates().wait(run->gate, [this, run] { start(run); });
    }
    const Status conflict =
        run->replays ? check_replay(leader_, run->session, *run->mutation.batch->ops.front())
                     : check_replacement(leader_, run->session, run->mutation.op);
    if (!conflict.is_ok()) {
        unblock(run);
        return finish(run, error_reply(conflict.code(), conflict.text()));
    }
    if (!run->replays) keep_suspicion(leader_, run->targets);
    run->replays ? propose_batch(run) : propose_single(run);
}

void NamespaceService::propose_single(const RunningPtr& run) {
    wire::ApplyMutationT command;
    command.trash_ns = leader_.settings.trash;
    if (auto* op = run->mutation.op.AsAllocate()) {
        const InodeId ino{op->ino};
        const auto missing = leader_.state.missing_chunks(ino, op->first, op->count, run->session);
        if (Status placed = place_chunks(leader_, ino, missing, &command.placements);
            !placed.is_ok()) {
            unblock(run);
            return finish(run, error_reply(placed.code(), placed.text()));
        }
        place_copies(leader_, ino, &command.placements);
        prepare_spares(leader_, ino, op, &command.placements);
    }
    for (InodeId ino : run->targets) command.recalled.push_back(ino.value);
    for (InodeId victim : leader_.state.victims(run->mutation)) {
        command.recalled.push_back(victim.value);
        // A file that a rename replaces can be opened for a moment longer, by those who have just
        // looked its name up: open(2) of a name that is always there must not fail. The inode that
        // a Make on its way finds is open before we hear of it.
        const auto attr = leader_.state.inode(victim);
        const bool file = attr && (S_ISREG(attr->mode) || S_ISLNK(attr->mode));
        const bool wanted = file && (run->mutation.op.AsRename() != nullptr || opening_ > 0);
        if (wanted || leader_.leases.is_open(victim)) command.openers.push_back(victim.value);
    }
    run->directories = sessions_.news().concerned(run->mutation);
    command.mutation = std::make_unique<wire::MutationT>(run->mutation);
    wire::CommandOpUnion op;
    op.Set(std::move(command));
    const auto* make = run->mutation.op.AsMake();
    const int opens = make != nullptr && make->open_flags != 0 ? 1 : 0;
    opening_ += opens;
    sessions_.gates().proposed(run->mutation.op);
    leader_.propose_raw(std::move(op), [this, run, opens](Result<Bytes> reply) {
        // Another leader may commit it yet: no gate opens here.
        if (reply.code() == Errc::not_leader) run->gate.reset();
        if (reply.code() != Errc::not_leader) sessions_.gates().applied(run->mutation.op);
        applied(run, std::move(reply));
        opening_ -= opens;
    });
}

void NamespaceService::applied(const RunningPtr& run, Result<Bytes> reply) {
    if (!reply) {
        // Another leader may commit it yet: who waits for these inodes is not let in here.
        if (reply.code() != Errc::not_leader) unblock(run);
        return finish(run, error_reply(reply.code(), reply.status().text()));
    }
    const Errc code = errc_of(*reply);
    if (code ==
        Errc::recall) {  // apply found other inodes than we did: nothing happened, look again
        unblock(run);
        return start(run);
    }
    // A secondary site takes an administrator's change between two mirror snapshots.
    if (code == Errc::busy && run->own && !run->mutation.op.AsMirrorStep() &&
        leader_.directive(Directive::write_fence)) {
        unblock(run);
        sessions_.gates().open(run->gate);
        if (!sessions_.holds_back([this, run] { start(run); })) start(run);
        return;
    }
    const wire::Footprint print = wire::footprint_of(run->mutation.op);
    if (code == Errc::ok && print.gives_lease_back) {
        leader_.leases.give_back(run->session, print.write_lease, leader_.loop.now());
    }
    if (run->mutation.op.AsAllocate() && code == Errc::ok) {
        if (auto made = wire::decode<wire::MetaReply>(*reply)) announce_chunks(leader_, *made);
    }
    if (const auto* make = run->mutation.op.AsMake(); make && S_ISDIR(make->mode)) {
        if (const auto made = wire::decode<wire::MetaReply>(*reply))
            sessions_.directories().on_mkdir(run->session, *made);
    }
    Bytes full = with_volatile_parts(run, std::move(*reply));
    unblock(run);
    // An answer that waits gives no read leases: others may change the same names meanwhile.
    const bool waits = code == Errc::ok && !run->directories.empty() &&
                       sessions_.news().tell(run->mutation, run->directories, [=, this] {
                           finish(run, with_changes(run, full, false));
                       });
    if (!waits) finish(run, with_changes(run, std::move(full), true));
    if (print.may_cut) cut_();
}

// Adds the part that only this leader's memory knows: the lease that comes with an open.
Bytes NamespaceService::with_volatile_parts(const RunningPtr& run, Bytes reply) {
    const auto* make = run->mutation.op.AsMake();
    if (!make || make->open_flags == 0 || errc_of(reply) != Errc::ok) return reply;
    LiveSession* session = leader_.sessions.active(run->session);
    auto message = wire::decode<wire::MetaReply>(reply);
    if (!session || !message || !message->attr) return reply;
    const InodeId ino{message->attr->ino};
    // The reply stored with the slot is as old as the command. A lease that is given now needs the
    // file as it is now; a file that is gone meanwhile gets none.
    auto now = leader_.state.inode(ino);
    if (!now) return reply;
    message->attr = std::make_unique<wire::AttrT>(std::move(*now));
    const bool writer = (make->open_flags & static_cast<uint32_t>(wire::OpenFlags::write)) != 0;
    if (const Status no = ExportGuard(leader_, run->session).check_data(ino, writer); !no.is_ok())
        return error_reply(no.code(), no.text());
    // If it was there already its lease may have to be recalled first: complete_open() grants none
    // then, and the client asks for it when it needs it.
    sessions_.complete_open(*session, ino, writer, &*message);
    Bytes full = encoded(*message);
    session->answered[run->mutation.slot] = {run->mutation.sequence, full};
    return full;
}

// The answer keeps the session's knowledge of the inodes that it has changed up to date, as they
// are *now*: entries of the same batch may have changed them once more. An inode that somebody else
// is changing is not kept.
Bytes NamespaceService::with_changes(const RunningPtr& run, Bytes reply, bool read_leases) {
    LiveSession* session = leader_.sessions.active(run->session);
    if (!session || errc_of(reply) != Errc::ok) return reply;
    auto message = wire::decode<wire::MetaReply>(reply);
    if (!message) return reply;
    if (message->attr) {
        if (auto now = leader_.state.inode(InodeId{message->attr->ino})) {
            *message->attr = *now;
            if (read_leases) keep_changed(*session, *now, &*message);
        }
    }
    for (InodeId ino : run->touched) {
        auto now = leader_.state.inode(ino);
        if (now) {
            if (read_leases) keep_changed(*session, *now, &*message);
        } else {
            leader_.readers.give_back(run->session, ino);
            now.emplace();
            now->ino = ino.value;
        }
        message->changed.push_back(std::make_unique<wire::AttrT>(*now));
    }
    if (message->grant_number == 0) message->grant_number = ++session->grants;
    return encoded(*message);
}

void NamespaceService::keep_changed(LiveSession& session,
                                    const wire::AttrT& attr,
                                    wire::MetaReplyT* reply) {
    if (!sessions_.directories().is_covered(session.id, InodeId{attr.ino}))
        keep(session, InodeId{attr.ino}, attr.mode, reply);
}

// Requires: no other session's directory covers it.
void NamespaceService::keep(LiveSession& session,
                            InodeId ino,
                            uint32_t mode,
                            wire::MetaReplyT* reply) {
    if (S_ISDIR(mode)) DirectoryNews::shown(session, ino);
    if (!S_ISDIR(mode) && leader_.leases.written_by_other(session.id, ino)) return;
    if (!leader_.readers.grant(session.id, ino, leader_.loop.now())) return;
    reply->kept.push_back(ino.value);
}

void NamespaceService::finish(const RunningPtr& run, Bytes reply) {
    const auto& inodes = run->targets.empty() ? run->touched : run->targets;
    if (!inodes.empty()) run->trace.ino = inodes.front();
    leader_.requests->end(run->trace, &TimeParts::peers, !is_failure(errc_of(reply)));
    sessions_.gates().open(run->gate);
    if (run->own) return run->own(*wire::decode<wire::MetaReply>(reply));
    if (!run->mutation.op.AsTouch()) ExportGuard(leader_, run->session).count(errc_of(reply));
    LiveSession* session = leader_.sessions.find(run->session);
    if (!session) return;
    auto flight = session->in_flight.find(run->mutation.slot);
    if (flight == session->in_flight.end() || flight->second.sequence != run->mutation.sequence)
        return;
    const std::vector<Responder> waiting = std::move(flight->second.waiting);
    session->in_flight.erase(flight);
    // The grants of a repeat may be old, and get no capabilities [97 a repeat for ever].
    const bool seals = leader_.settings.keys && !run->is_repeat &&
                       has_grants(*flatbuffers::GetRoot<wire::MetaReply>(reply.data()));
    if (const ExportGuard guard(leader_, run->session); seals || guard.hides_ids()) {
        wire::MetaReplyT message = *wire::decode<wire::MetaReply>(reply);
        seals ? dress(leader_, run->session, &message) : guard.give_out(&message);
        reply = encoded(message);
    }
    for (const Responder& responder : waiting) responder.reply_ok(reply);
}

void NamespaceService::unblock(const RunningPtr& run) {
    const size_t claimed = run->claimed;
    run->claimed = 0;
    if (std::exchange(run->readers_blocked, false)) {
        for (InodeId ino : run->touched) leader_.readers.unblock(ino);
    }
    for (size_t i = 0; i < claimed; ++i) {
        leader_.leases.unblock(run->targets[i], leader_.loop.now());
    }
}

}  // namespace lumeofs::metad

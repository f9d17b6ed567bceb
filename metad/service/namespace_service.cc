// SPDX-License-Identifier: Apache-2.0
#include "metad/service/namespace_service.h"

#include <sys/stat.h>

#include <algorithm>
#include <utility>

#include "common/base/planted_bug.h"
#include "common/wire/footprint.h"
#include "metad/chunks/configs/new_chunks.h"
#include "metad/chunks/configs/policy_check.h"
#include "metad/namespace/records/write_fence.h"
#include "metad/service/mirror_service.h"
#include "metad/service/mutation_checks.h"
#include "metad/service/mutation_commands.h"
#include "metad/service/mutation_replies.h"
#include "metad/sessions/conflicts.h"
#include "metad/sessions/export_guard.h"
#include "metad/sessions/preload.h"
#include "metad/sessions/recovery_directories.h"

namespace lumeofs::metad {
namespace {

void sort_unique(std::vector<InodeId>& inodes) {
    std::sort(inodes.begin(), inodes.end());
    inodes.erase(std::unique(inodes.begin(), inodes.end()), inodes.end());
}

bool has_grants(const wire::MetaReplyT* reply) {
    const auto in_outcome = [](const auto& outcome) { return has_grants(outcome.get()); };
    return reply && (!reply->grants.empty() || std::ranges::any_of(reply->outcomes, in_outcome));
}

}  // namespace

void NamespaceService::handle_mutation(const RpcPeer& peer, const RpcRequest& request) {
    auto message = wire::decode<wire::Mutation>(request.body);
    if (!message) {
        request.responder.reply_ok(error_reply(Errc::protocol, message.status().text()));
        return;
    }
    auto run = std::make_shared<RunningMutation>();
    run->mutation = std::move(*message);
    run->session = SessionId{run->mutation.session};
    LiveSession* session = sessions_.asker_of(peer, run->session, request.responder);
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
    ExportGuard(leader_.clients, run->session).take_in(&run->mutation);
    if (const auto& batch = run->mutation.batch; batch && batch->replay && !batch->ops.empty()) {
        run->replays = wire::fits_batch(batch->ops.front()->op);
        run->mutation.op = batch->ops.front()->op;
        // A logged directory comes with a write lease, so gates must treat it like an opened file.
        if (auto* make = run->mutation.op.AsMake())
            make->open_flags |= static_cast<uint32_t>(wire::OpenFlags::write);
    }
    confine_quota_exemption(leader_.clients, &run->mutation);
    const char* name =
        run->mutation.batch ? "Batch" : wire::EnumNameMutationOp(run->mutation.op.type);
    run->trace = leader_.requests->begin(name, run->session);
    session->operations.add(count, run->trace.began);
    session->in_flight[slot] = {run->mutation.sequence, {request.responder}};
    sessions_.recovery().when_done(resume_at(run, Phase::admit));
}

void NamespaceService::carry_out(wire::MutationOpUnion op,
                                 OwnDone done,
                                 std::function<Status()> check) {
    auto run = std::make_shared<RunningMutation>();
    run->mutation.op = std::move(op);
    run->own = std::move(done);
    run->own_check = check ? std::move(check) : [] { return Status(); };
    run->trace = leader_.requests->begin(wire::EnumNameMutationOp(run->mutation.op.type), {});
    sessions_.recovery().when_done(resume_at(run, Phase::admit));
}

// Runs phases until one suspends the mutation.
void NamespaceService::advance(RunningPtr run, Phase phase) {
    for (;;) {
        if (releases_inodes(phase)) unblock(run);
        const bool is_batch = run->mutation.batch != nullptr;
        switch (phase) {
            case Phase::admit: phase = admit(run); break;
            case Phase::claim: return claim_next(run);
            case Phase::recall: return recall_readers(run);
            case Phase::validate: phase = validate(run); break;
            case Phase::propose: phase = is_batch ? propose_batch(run) : propose_single(run); break;
            case Phase::complete:
                phase = is_batch ? complete_batch(run) : complete_single(run);
                break;
            case Phase::notify: return is_batch ? notify_batch(run) : notify_single(run);
            case Phase::restart: return restart(run);
            case Phase::answer:
            case Phase::abandon: return answer(run);
            case Phase::suspended: return;
        }
    }
}

Task NamespaceService::resume_at(const RunningPtr& run, Phase phase) {
    return leader_.guarded([this, run, phase] { advance(run, phase); });
}

void NamespaceService::restart(const RunningPtr& run) {
    const Task again = resume_at(run, Phase::admit);
    switch (std::exchange(run->restart_after, RestartAfter::nothing)) {
        case RestartAfter::nothing: return again();
        case RestartAfter::data_settled:
            return sessions_.fencing().when_data_settled(run->unsettled, again);
        case RestartAfter::gate: return sessions_.gates().wait(run->gate, again);
        case RestartAfter::loans:
            sessions_.gates().open(run->gate);
            return sessions_.loans().recall(InodeId{run->reply.read()->lent_account}, again);
        case RestartAfter::mirror_cut:
            sessions_.gates().open(run->gate);
            if (!sessions_.hold_back().defers(again)) again();
            return;
    }
}

// Nothing if it is to be carried out. Otherwise its session has ended, or its slot has the answer.
std::optional<MutationPhase> NamespaceService::check_slot(const RunningPtr& run) {
    LiveSession* session = leader_.clients.sessions.active(run->session);
    if (!session) return run->refuse(Status(Errc::no_session, "the session was ended"));
    wire::MetaReplyT stored;
    const wire::MutationT& mutation = run->mutation;
    const SlotCheck seen =
        leader_.state.check_slot(run->session, mutation.slot, mutation.sequence, &stored);
    if (seen == SlotCheck::fresh) return std::nullopt;
    run->is_repeat = true;
    if (seen == SlotCheck::superseded)
        return run->refuse(Status(Errc::superseded, "a later request used the slot"));
    const auto answered = session->answered.find(mutation.slot);
    if (answered != session->answered.end() && answered->second.sequence == mutation.sequence) {
        run->reply = MutationReply(answered->second.reply);
        return Phase::answer;
    }
    const bool opens = stored.attr && mutation.op.AsMake();
    if (opens && revoke_covers(run, {InodeId{stored.attr->ino}})) return Phase::suspended;
    run->reply = MutationReply(std::move(stored));
    add_volatile_parts(leader_, sessions_, *run);
    return Phase::answer;
}

MutationPhase NamespaceService::admit(const RunningPtr& run) {
    const std::shared_ptr<const wire::MutationT> request(run, &run->mutation);
    if (!std::exchange(run->is_preloaded, true) &&
        !preload(leader_.clients, request, resume_at(run, Phase::admit)))
        return Phase::suspended;
    if (const auto next = run->own ? std::nullopt : check_slot(run)) return *next;
    const wire::MutationT& mutation = run->mutation;
    if (mutation.batch && !run->replays) return Phase::propose;
    if (wire::MirrorStepT* step = run->mutation.op.AsMirrorStep()) {
        if (const Status no = mirror_.prepare(run->session, step); !no.is_ok())
            return run->refuse(no);
    }
    if (const Status no = ExportGuard(leader_.clients, run->session).check(mutation.op);
        !no.is_ok())
        return run->refuse(no);
    if (Status no = check_policy_classes(leader_.chunkds, mutation); !no.is_ok())
        return run->refuse(no);
    if (!leader_.consensus.has_room() && leader_.state.needs_room(mutation))
        return run->refuse(Status(Errc::nospc, "the metadata disks are full"));
    if (const auto* make = mutation.op.AsMake(); make && make->recovery) {
        register_recovery_directory(
            leader_.clients, &run->mutation, [this, run](const Status& status) {
                advance(run, status.is_ok() ? Phase::restart : run->refuse(status));
            });
        return Phase::suspended;
    }
    const wire::Footprint print = wire::footprint_of(mutation.op);
    run->takes_all_leases = print.takes_all_leases && !planted_bug("metad.clone_leaves_lease");
    const InodeId leased = print.write_lease;
    if (leased && !run->replays &&
        !leader_.clients.leases.permits(run->session, leased, mutation.op)) {
        return run->refuse(Status(Errc::recall, "take the write lease first"));
    }
    if (++run->attempts > 100)
        return run->refuse(Status(Errc::unavailable, "the names keep changing; try again"));
    if (const auto* set = mutation.op.AsSetAttr();
        set && (set->valid & static_cast<uint32_t>(wire::SetAttrBits::size)) != 0) {
        const auto decided = [this, run](const Status& verdict) {
            advance(run, verdict.is_ok() ? Phase::restart : run->refuse(verdict));
        };
        RunningPrograms& programs = sessions_.files().programs();
        if (programs.defers(run->session, InodeId{set->ino}, FileUse::write, decided))
            return Phase::suspended;
    }
    run->targets = leader_.state.lease_targets(mutation.op);
    run->touched = run->targets;
    for (const auto& name : print.names) run->touched.push_back(name.parent);
    sort_unique(run->touched);
    if (revoke_covers(run, run->touched)) return Phase::suspended;
    run->source = print.source;
    if (print.source && revoke_covers(run, {print.source})) return Phase::suspended;
    if (print.source) run->targets.push_back(print.source);
    sort_unique(run->targets);
    leader_.requests->mark(run->trace, &TimeParts::queue);
    return Phase::claim;
}

// True: the mutation starts over when another session has sent its log.
bool NamespaceService::revoke_covers(const RunningPtr& run, const std::vector<InodeId>& inodes) {
    const Task again = leader_.guarded([this, run] {
        leader_.requests->mark(run->trace, &TimeParts::recall);
        advance(run, Phase::restart);
    });
    const bool waits = sessions_.directories().revoke_covers(run->session, inodes, again);
    if (waits) leader_.requests->mark(run->trace, &TimeParts::queue);
    return waits;
}

// A writer that yields must get its lease back, or its new stores could not be written. An export
// may prevent that afterwards. Until then its waiting pages could stop its recall for a later
// target.
bool NamespaceService::allows_yield(const RunningMutation& run) const {
    const LeaseTable& leases = leader_.clients.leases;
    const InodeId ino = run.targets[run.claimed];
    if (!wire::keeps_data(run.mutation.op, ino)) return false;
    const SessionId writer = leases.writer(ino);
    if (!writer) return true;
    const LiveSession* session = leader_.clients.sessions.find(writer);
    const auto is_its = [&](InodeId later) { return leases.writer(later) == writer; };
    return session != nullptr && !session->exported &&
           std::ranges::none_of(std::span(run.targets).subspan(run.claimed + 1), is_its);
}

// In ascending order of inodes, each blocked once it is ours: two mutations cannot wait for each
// other in a circle. Inodes whose lease this very session holds are claimed the same way: it
// costs nothing and keeps others from getting a lease while the command is on its way.
void NamespaceService::claim_next(const RunningPtr& run) {
    if (run->claimed == run->targets.size()) return advance(run, Phase::recall);
    const InodeId ino = run->targets[run->claimed];
    const auto claimed = [this, run, ino] {
        leader_.clients.leases.block(ino);
        ++run->claimed;
        claim_next(run);
    };
    const Nanos now = leader_.loop.now();
    // A clone takes even the asker's own [85 a right outlives the clone].
    const Lease own = leader_.clients.leases.held(run->session, ino);
    if (ino == run->source && own == Lease::read) return claimed();
    LeaseTable& leases = leader_.clients.leases;
    const Yield yield = allows_yield(*run) ? Yield::allowed : Yield::no;
    if (run->takes_all_leases)
        return leases.claim({}, ino, Claim::data, now, leader_.guarded(claimed), yield);
    if (leases.may_skip_claim(run->session, ino, run->mutation.op)) return claimed();
    leases.claim(run->session, ino, Claim::change, now, leader_.guarded(claimed), yield);
}

// The permission leases of its directories, and the prefix leases of the files whose bytes it may
// change. A write-back stays within what its write lease has allowed (F10).
std::vector<InodeId> NamespaceService::derived_leases(const RunningMutation& run) const {
    const wire::MutationOpUnion& op = run.mutation.op;
    if (wire::is_write_back(op) && !run.replays) return {};
    std::vector<InodeId> leases;
    if (const auto* rename = op.AsRenameSnapshot())
        leases.push_back(wire::permission_lease_of(InodeId{rename->dir}));
    for (const InodeId ino : run.targets) {
        const bool keeps_prefix = leader_.clients.leases.is_open(ino) &&
                                  wire::keeps_data(op, ino) &&
                                  leader_.state.directory_of(ino) != ino;
        if (!keeps_prefix) leases.push_back(wire::permission_lease_of(ino));
    }
    return leases;
}

// The read leases of all others on what it changes, all at once: nobody who is recalled waits for
// anything but time.
void NamespaceService::recall_readers(const RunningPtr& run) {
    run->readers_blocked = true;
    for (InodeId ino : run->touched) leader_.clients.readers.block(ino);
    run->derived_leases = derived_leases(*run);
    for (InodeId lease : run->derived_leases) leader_.clients.readers.block(lease);
    run->recalling = 1;  // this very function
    const std::function<void()> recalled = leader_.guarded([this, run] {
        if (--run->recalling == 0) advance(run, Phase::validate);
    });
    for (InodeId ino : run->touched) {
        ++run->recalling;
        leader_.clients.readers.recall_others(run->session, ino, leader_.loop.now(), recalled);
    }
    for (InodeId lease : run->derived_leases) {  // including the author's
        ++run->recalling;
        leader_.clients.readers.recall_others({}, lease, leader_.loop.now(), recalled);
    }
    recalled();
}

MutationPhase NamespaceService::validate(const RunningPtr& run) {
    leader_.requests->mark(run->trace, &TimeParts::recall);
    if (const Status gone =
            run->own ? run->own_check() : check_asker(leader_, run->session, run->mutation.op);
        !gone.is_ok()) {
        return run->refuse(gone);
    }
    // While we waited a name may have come to mean another inode, or somebody got a lease.
    const auto is_new = [&](InodeId ino) { return !std::ranges::binary_search(run->targets, ino); };
    const auto is_leased = [&](InodeId ino) {
        return sessions_.directories().is_covered(run->session, ino) ||
               (leader_.clients.readers.others_have(run->session, ino) &&
                !planted_bug("ns.no_read_recall"));
    };
    if (std::ranges::any_of(leader_.state.lease_targets(run->mutation.op), is_new) ||
        std::ranges::any_of(run->touched, is_leased)) {
        return Phase::restart;
    }
    // A write of a lapsed session that landed after the clone would show in both files [85].
    for (InodeId ino : run->targets) {
        if (!run->takes_all_leases || sessions_.fencing().data_settled(ino)) continue;
        run->unsettled = ino;
        return run->restart(RestartAfter::data_settled);
    }
    if (sessions_.gates().stops(run->mutation, run->gate)) return run->restart(RestartAfter::gate);
    const Status safe = run->replays
                            ? check_replay(leader_.clients, run->session, *run->mutation.batch)
                            : check_replacement(leader_.clients, run->session, run->mutation.op);
    if (!safe.is_ok()) return run->refuse(safe);
    if (!run->replays) keep_suspicion(leader_.clients, run->targets);
    return Phase::propose;
}

MutationPhase NamespaceService::propose_single(const RunningPtr& run) {
    auto command = single_command(leader_, sessions_, *run, opening_ > 0);
    if (!command) return run->refuse(command.status());
    const std::vector<wire::OrphanHold> holds = command->holds;
    run->directories = sessions_.news().concerned(run->mutation);
    wire::CommandOpUnion op;
    op.Set(std::move(*command));
    const auto* make = run->mutation.op.AsMake();
    const int opens = make != nullptr && make->open_flags != 0 ? 1 : 0;
    opening_ += opens;
    sessions_.gates().proposed(run->mutation.op);
    leader_.propose_raw(std::move(op), [this, run, opens, holds](Result<Bytes> reply) {
        for (const wire::OrphanHold& hold : holds)
            sessions_.orphans().check_closed(SessionId{hold.session()}, {InodeId{hold.ino()}});
        advance(run, take_reply(run, std::move(reply)));
        opening_ -= opens;
    });
    return Phase::suspended;
}

MutationPhase NamespaceService::take_reply(const RunningPtr& run, Result<Bytes> reply) {
    if (reply.code() == Errc::not_leader) {
        run->gate.reset();  // it stays closed, because another leader may still commit the command
        run->reply = MutationReply(reply.status());
        return Phase::abandon;
    }
    if (!run->mutation.batch || run->replays) sessions_.gates().applied(run->mutation.op);
    if (!reply) return run->refuse(reply.status());
    leader_.change_waits.check();
    run->reply = MutationReply(std::move(*reply));
    return Phase::complete;
}

MutationPhase NamespaceService::complete_single(const RunningPtr& run) {
    const Errc code = run->reply.code();
    if (code == Errc::recall && run->reply.read()->lent_account != 0)
        return run->restart(RestartAfter::loans);
    // Apply found other inodes than we did: nothing happened, look again.
    if (code == Errc::recall) return Phase::restart;
    // A secondary site takes an administrator's change between two mirror snapshots.
    if (code == Errc::busy && run->own && !run->mutation.op.AsMirrorStep() &&
        record::WriteFence::exists(leader_.records())) {
        return run->restart(RestartAfter::mirror_cut);
    }
    const wire::Footprint print = wire::footprint_of(run->mutation.op);
    if (code == Errc::ok && print.gives_lease_back) {
        leader_.clients.leases.release(run->session, print.write_lease, leader_.loop.now());
    }
    if (run->mutation.op.AsAllocate() && code == Errc::ok) {
        if (const auto* made = run->reply.read()) announce_chunks(leader_.chunkds, *made);
    }
    if (const auto* make = run->mutation.op.AsMake(); make && S_ISDIR(make->mode)) {
        if (const auto* made = run->reply.read())
            sessions_.directories().on_mkdir(run->session, *made);
    }
    add_volatile_parts(leader_, sessions_, *run);
    run->is_applied = code == Errc::ok;
    if (run->is_applied && run->mutation.op.AsStartTreeJob()) on_tree_job();
    if (const auto* set = run->mutation.op.AsSetAttr(); set && set->lost_at_version != 0)
        on_marked(InodeId{set->ino});
    run->may_cut = print.may_cut;
    return Phase::notify;
}

void NamespaceService::notify_single(const RunningPtr& run) {
    const auto go_on = [this, run](bool read_leases) {
        add_changes(leader_, sessions_, *run, read_leases);
        advance(run, Phase::answer);
    };
    const auto parent_version = [this, run]() -> std::optional<uint64_t> {
        const auto* rmdir = run->mutation.op.AsUnlink();
        const auto parent = rmdir ? leader_.state.inode(InodeId{rmdir->parent}) : std::nullopt;
        return parent ? std::optional(parent->version) : std::nullopt;
    };
    // An answer that waits gives read leases only if its names cannot have changed meanwhile.
    const bool waits =
        run->is_applied && !run->directories.empty() &&
        sessions_.news().tell(run->mutation, run->directories, [=, before = parent_version()] {
            go_on(before && before == parent_version());
        });
    if (!waits) go_on(!run->mutation.op.AsChangeEntry());  // its callers cache nothing
    if (run->may_cut) cut_();
}

MutationPhase NamespaceService::propose_batch(const RunningPtr& run) {
    wire::CommandOpUnion op;
    op.Set(batch_command(leader_, sessions_, *run));
    if (run->replays) {
        run->directories = sessions_.news().concerned(run->mutation);
        sessions_.gates().proposed(run->mutation.op);
    }
    leader_.propose_raw(std::move(op), [this, run](Result<Bytes> reply) {
        advance(run, take_reply(run, std::move(reply)));
    });
    return Phase::suspended;
}

MutationPhase NamespaceService::complete_batch(const RunningPtr& run) {
    const wire::MetaReplyT* reply = run->reply.read();
    if (LiveSession* session = leader_.clients.sessions.active(run->session); session && reply) {
        sessions_.directories().applied(*session, *run->mutation.batch, *reply);
        sessions_.orphans().check_removed(run->session, *run->mutation.batch);
        announce_chunks(leader_.chunkds, *reply);
    }
    return Phase::notify;
}

void NamespaceService::notify_batch(const RunningPtr& run) {
    const wire::MetaReplyT* reply = run->reply.read();
    const bool failed = !reply || (!reply->outcomes.empty() && reply->outcomes.front()->op == 0);
    if (!failed && !run->directories.empty())
        sessions_.news().tell(run->mutation, run->directories, [] {});
    advance(run, Phase::answer);
}

void NamespaceService::answer(const RunningPtr& run) {
    const auto& inodes = run->targets.empty() ? run->touched : run->targets;
    if (!inodes.empty()) run->trace.ino = inodes.front();
    leader_.requests->end(run->trace, &TimeParts::peers, !is_failure(run->reply.code()));
    sessions_.gates().open(run->gate);
    if (run->own) {
        const wire::MetaReplyT* message = run->reply.read();
        LFS_ASSERT(message != nullptr);
        return run->own(*message);
    }
    if (!run->mutation.op.AsTouch() && !run->mutation.op.AsClosed())
        ExportGuard(leader_.clients, run->session).count(run->reply.code());
    LiveSession* session = leader_.clients.sessions.find(run->session);
    if (!session) return;
    auto flight = session->in_flight.find(run->mutation.slot);
    if (flight == session->in_flight.end() || flight->second.sequence != run->mutation.sequence)
        return;
    const std::vector<Responder> waiting = std::move(flight->second.waiting);
    session->in_flight.erase(flight);
    // The grants of a repeat may be old, and get no capabilities [97 a repeat for ever].
    const bool seals = leader_.settings.keys && !run->is_repeat && has_grants(run->reply.read());
    if (const ExportGuard guard(leader_.clients, run->session); seals || guard.hides_ids()) {
        wire::MetaReplyT* message = run->reply.edit();
        LFS_ASSERT(message != nullptr);
        seals ? dress(leader_.clients, run->session, message) : guard.give_out(message);
    }
    for (const Responder& responder : waiting) responder.reply_ok(run->reply.bytes());
}

void NamespaceService::unblock(const RunningPtr& run) {
    const size_t claimed = run->claimed;
    run->claimed = 0;
    if (std::exchange(run->readers_blocked, false)) {
        for (InodeId ino : run->touched) leader_.clients.readers.unblock(ino);
        for (InodeId lease : run->derived_leases) leader_.clients.readers.unblock(lease);
    }
    for (size_t i = 0; i < claimed; ++i) {
        leader_.clients.leases.unblock(run->targets[i], leader_.loop.now());
    }
}

}  // namespace lumeofs::metad

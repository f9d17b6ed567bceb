// SPDX-License-Identifier: Apache-2.0
#include "metad/namespace/apply/apply.h"

#include <fmt/format.h>

#include <utility>

#include "common/base/checksum.h"
#include "common/base/planted_bug.h"
#include "common/wire/codec.h"
#include "metad/namespace/apply/format.h"
#include "metad/namespace/apply/replies.h"
#include "metad/namespace/ops/mutations.h"
#include "metad/namespace/ops/revert.h"
#include "metad/namespace/placement/due_queue.h"
#include "metad/namespace/quotas/quota_loans.h"
#include "metad/namespace/quotas/quotas.h"
#include "metad/namespace/retention/retention_clock.h"

namespace lumeofs::metad {
namespace {

const wire::CallerT kNobody;

// Answers that leave no trace, not even in the slot: the leader starts over.
bool leaves_no_trace(const Reply& reply) {
    const auto code = static_cast<Errc>(reply.errc);
    return code == Errc::recall || code == Errc::busy || code == Errc::corrupt;
}

Reply dispatch(OpContext& ctx, const wire::MutationT& mutation) {
    if (Errc e = check_write_fence(ctx.t, mutation); e != Errc::ok) return reply_error(e);
    if (mutation.batch) return apply_batch(ctx, *mutation.batch);
    const MutationRules* rules = mutation_rules(mutation.op);
    return rules ? rules->apply(ctx, mutation.op) : reply_error(Errc::corrupt);
}

Reply dispatch(OpContext& ctx, const wire::CommandOpUnion& op) {
    switch (op.type) {
        case wire::CommandOp::ApplyOpenSession: return open_session(ctx, *op.AsApplyOpenSession());
        case wire::CommandOp::ApplyLapse: return lapse(ctx, *op.AsApplyLapse());
        case wire::CommandOp::ApplyTake: return take(ctx, *op.AsApplyTake());
        case wire::CommandOp::ApplyEndSession: return end_session(ctx, *op.AsApplyEndSession());
        case wire::CommandOp::ApplyFreeOrphans: return free_orphans(ctx, *op.AsApplyFreeOrphans());
        case wire::CommandOp::ApplyCleanup: return cleanup(ctx, *op.AsApplyCleanup());
        case wire::CommandOp::ApplyNode: return change_node(ctx, *op.AsApplyNode());
        case wire::CommandOp::ApplyConfigChanges:
            return change_configs(ctx, *op.AsApplyConfigChanges());
        case wire::CommandOp::ApplyGarbageDone: return garbage_done(ctx, *op.AsApplyGarbageDone());
        case wire::CommandOp::ApplyBootstrap: return bootstrap(ctx, *op.AsApplyBootstrap());
        case wire::CommandOp::ApplyTrimMarks: return trim_marks(ctx, *op.AsApplyTrimMarks());
        case wire::CommandOp::ApplyCondemn: return condemn(ctx, *op.AsApplyCondemn());
        case wire::CommandOp::ApplyCutTails: return cut_tails(ctx, *op.AsApplyCutTails());
        case wire::CommandOp::ApplyDirective: return direct(ctx, *op.AsApplyDirective());
        case wire::CommandOp::ApplyJob: return begin_job(ctx, *op.AsApplyJob());
        case wire::CommandOp::ApplySwap: return swap_in(ctx, *op.AsApplySwap());
        case wire::CommandOp::ApplyShard: return move_shard(ctx, *op.AsApplyShard());
        case wire::CommandOp::ApplyWanted: return set_wanted(ctx, *op.AsApplyWanted());
        case wire::CommandOp::ApplyDue: return update_due(ctx.t, *op.AsApplyDue());
        case wire::CommandOp::ApplyRelink: return relink(ctx, *op.AsApplyRelink());
        case wire::CommandOp::ApplyCredentials:
            return save_credentials(ctx, *op.AsApplyCredentials());
        case wire::CommandOp::ApplyAudit: return audit(ctx, *op.AsApplyAudit());
        case wire::CommandOp::ApplyMutation:  // apply_command() has gone another way
        case wire::CommandOp::NONE: break;
    }
    return reply_error(Errc::corrupt);
}

// Each operation promises: an error changed nothing, and nothing is too big [40].
void check_promises(const OpContext& ctx, const Reply& reply) {
    const uint64_t rows = ctx.rows_used();
    if (reply.errc != 0 && rows != 0) {
        ctx.t.complain(fmt::format("a command changed {} rows and answers {}", rows, reply.errc));
    }
    if (rows > kMaxRowsPerCommand) ctx.t.complain(fmt::format("a command changed {} rows", rows));
}

// A snapshot changes nothing that programs see of its directory, and a mirror opens no files.
std::optional<SessionId> changer_of(Tables& t, const wire::MutationT& mutation) {
    const wire::MutationOpUnion& op = mutation.op;
    if (!t.format().has(Feature::last_changes) || op.AsMakeSnapshot() || op.AsRemoveSnapshot())
        return std::nullopt;
    return op.AsMirrorStep() ? SessionId{} : SessionId{mutation.session};
}

Reply carry_out(Tables& t, uint64_t index, const wire::ApplyMutationT& command) {
    const wire::MutationT& mutation = *command.mutation;
    OpContext ctx{t.db,
                  t,
                  index,
                  t.state.now_ns,
                  SessionId{mutation.session},
                  mutation.caller ? *mutation.caller : kNobody,
                  &command};
    ctx.changes_at_start = t.changes();
    t.loans.obstacle = {};
    t.inodes.set_changer(changer_of(t, mutation));
    t.edits.work_bytes = 0;
    const bool logs_changes = t.edits.is_on = is_logging_changes(t);
    Reply reply = dispatch(ctx, mutation);
    ChangeRecorder(t, ctx.session).record(mutation.op, mutation.caller.get());
    t.edits.is_on = false;
    t.inodes.set_changer(std::nullopt);
    check_promises(ctx, reply);
    const std::set<InodeId> charged = follow_soft_limits(t);
    if (t.loans.obstacle && ctx.rows_used() == 0) {
        reply = reply_error(Errc::recall);
        reply.lent_account = t.loans.obstacle.value;
    }
    if (mutation.batch && reply.errc == 0 && t.format().has(Feature::quota_loans)) {
        mutation.batch->loans ? settle_loans(ctx, *mutation.batch->loans, &reply)
                              : add_quota_states(t, charged, &reply);
    }
    if (reply.attr) add_quota_rooms(t, InodeId{reply.attr->ino}, &reply);
    reply.logs_changes = logs_changes;
    return reply;
}

Bytes encode_reply(const Reply& reply) { return wire::encode<wire::MetaReply>(reply); }
Bytes encode_error(Errc code) { return encode_reply(reply_error(code)); }

Bytes apply_mutation(Tables& t, uint64_t index, const wire::ApplyMutationT& command) {
    if (command.mutation == nullptr) return encode_error(Errc::corrupt);
    if (!t.state.bootstrapped) return encode_error(Errc::unavailable);
    const wire::MutationT& mutation = *command.mutation;
    const SessionId session{mutation.session};
    const MutationRules* rules = mutation_rules(mutation.op);
    const bool of_leader = !session && !mutation.batch && rules &&
                           (rules->of_administrators || is_rollback_step(t, mutation));
    const uint32_t session_now = of_leader ? kSessionLive : t.sessions.state(session);
    if (session_now == kSessionFenced) return encode_error(Errc::fenced);
    if (session_now != kSessionLive) return encode_error(Errc::no_session);
    if (mutation.slot >= kSlotsPerSession) return encode_error(Errc::inval);
    if (Errc e = FileReads::check_bounds(mutation); e != Errc::ok) return encode_error(e);
    if (of_leader) return encode_reply(carry_out(t, index, command));
    wire::MetaReplyT stored;
    const SlotCheck seen = check_slot(t, session, mutation.slot, mutation.sequence, &stored);
    if (seen == SlotCheck::repeat) return encode_reply(stored);
    if (seen == SlotCheck::superseded) return encode_error(Errc::superseded);

    const Reply reply = carry_out(t, index, command);
    Bytes encoded = encode_reply(reply);
    if (!leaves_no_trace(reply) && !planted_bug("ns.slot_not_stored")) {
        t.sessions.save_slot(session, mutation.slot, {mutation.sequence, encoded});
    }
    return encoded;
}

Bytes apply_command(Tables& t, uint64_t index, const wire::CommandT& command) {
    State& state = t.state;
    state.now_ns = next_time(state.now_ns, command.now_ns);
    if (command.reign != 0 && command.reign != state.reign.id) {
        if (state.reign.id != 0) t.state_row.save_ended(state.reign);
        state.reign.id = command.reign;
    }
    // Commands of revision 7 have no reign. Some metads apply them before the upgrade, some after.
    if (state.reign.id != 0) state.reign.last_command = index;
    if (const auto* mutation = command.op.AsApplyMutation()) {
        return apply_mutation(t, index, *mutation);
    }
    // A step of the clock is rare, and must take effect at once: it has no bound on its rows.
    const bool had_clock = t.format().has(Feature::clock_corrections);
    const wire::ApplyDirectiveT* directive = command.op.AsApplyDirective();
    if (had_clock && directive && directive->kind == wire::DirectiveKind::trash_clock) {
        if (!directive->withdraw) set_retention_time(t, static_cast<Nanos>(directive->amount));
        return encode_reply(Reply());
    }
    OpContext ctx{t.db, t, index, state.now_ns, SessionId{}, kNobody, nullptr};
    ctx.changes_at_start = t.changes();
    Reply reply = dispatch(ctx, command.op);
    check_promises(ctx, reply);
    if (directive && !had_clock && t.format().has(Feature::clock_corrections))
        start_retention_clock(t);
    follow_soft_limits(t);
    return encode_reply(reply);
}

}  // namespace

Bytes apply(Tables& t, LogIndex index, View command) {
    State& state = t.state;
    state.applied = index.value;
    if (command.empty()) return {};
    Bytes aligned;  // FlatBuffers reads scalars in place
    if (reinterpret_cast<uintptr_t>(command.data()) % 8 != 0) {
        aligned.assign(command.begin(), command.end());
        command = aligned;
    }
    const Result<wire::CommandT> decoded = wire::decode<wire::Command>(command);
    if (const Status known = decoded ? check_known(decoded->op, own_release()) : ok_status();
        !known.is_ok()) {
        t.db.fail(known.code(), known.text());  // nothing of this transaction is committed
        return {};
    }
    const CommandStart start = begin_noting(t);
    Bytes encoded = decoded ? apply_command(t, index.value, *decoded) : encode_error(Errc::corrupt);
    queue_noted(t, start);
    state.history = checksum_seeded(encoded, state.history ^ index.value);
    return encoded;
}

SlotCheck check_slot(
    Tables& t, SessionId session, uint32_t slot, uint64_t sequence, wire::MetaReplyT* stored) {
    const std::optional<uint64_t> last = t.sessions.last_sequence(session, slot);
    if (!last || sequence > *last) return SlotCheck::fresh;
    if (sequence < *last) return SlotCheck::superseded;
    const SlotRow row = t.sessions.load_slot(session, slot).value_or(SlotRow());
    Result<wire::MetaReplyT> reply = wire::decode<wire::MetaReply>(row.reply);
    if (!reply) {
        t.complain("a stored reply does not decode");
        *stored = reply_error(Errc::io);
    } else {
        *stored = std::move(*reply);
    }
    return SlotCheck::repeat;
}

}  // namespace lumeofs::metad

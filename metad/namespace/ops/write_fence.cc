// SPDX-License-Identifier: Apache-2.0
// The write fence, `synceronly`: one directive.
//
//   M0  While the fence is set, no client changes a name, an attribute or a byte.
//
// Bytes are written under write leases only. The leader sets the fence when it has revoked them all
// (gates.h), and gives none afterwards (export_guard.h). Mutations are refused here, also those
// that were on their way. Administrators keep their snapshots and rules, and may empty the trash.
// A site that follows another has the fence set. Only the session of its mirror passes.
#include "metad/namespace/apply/replies.h"
#include "metad/namespace/mirror/mirror_state.h"
#include "metad/namespace/ops/mutations.h"
#include "metad/namespace/ops/revert.h"
#include "metad/namespace/ops/tree_job.h"

namespace lumeofs::metad {

// The leader has refused each operation of a batch already, for want of its lease.
Errc check_write_fence(Tables& t, const wire::MutationT& mutation) {
    if (mutation.batch || mutation.op.AsMirrorStep() ||
        !t.directives.has(wire::DirectiveKind::write_fence, {}))
        return Errc::ok;
    const auto* batch = mutation.op.AsTreeBatch();
    if (is_rollback_step(t, mutation) || (batch && !batch->steps.empty())) return Errc::rofs;
    const wire::MirrorStateT mirror = load_mirror(t);
    const bool passes =
        mutation.session == 0 ? !mutation.op.AsRestore() : mutation.session == mirror.holder;
    return !passes ? Errc::rofs : mirror.pass != wire::MirrorPass::none ? Errc::busy : Errc::ok;
}

void switch_write_fence(OpContext& ctx, bool on) {
    wire::ApplyDirectiveT fence;
    fence.kind = wire::DirectiveKind::write_fence;
    fence.withdraw = !on;
    if (ctx.t.directives.has(fence.kind, {}) == on) return;
    if (!on) reopen_unfinished_clones(ctx.t, write_fence_since(ctx.t));
    direct(ctx, fence);
}

static Reply set_write_fence(OpContext& ctx, const wire::SetWriteFenceT& op) {
    if (ctx.session) return reply_error(Errc::perm);
    if (!op.enable && load_mirror(ctx.t).role > wire::MirrorRole::serving) {
        return reply_error(
            Status(Errc::perm, "the other site serves this volume: see `lumeofs mirror status`"));
    }
    switch_write_fence(ctx, op.enable);
    return Reply();
}

const MutationRules kSetWriteFence = {
    .apply = [](OpContext& ctx,
                const auto& op) { return set_write_fence(ctx, *op.AsSetWriteFence()); },
    .grows = never_grows,
    .too_long = has_no_list,
    .of_administrators = true,
};

}  // namespace lumeofs::metad

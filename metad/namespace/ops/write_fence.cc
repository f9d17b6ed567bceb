// SPDX-License-Identifier: Apache-2.0
// The write fence, `synceronly`: one directive.
//
//   M0  While the fence is set, no client changes a name, an attribute or a byte.
//
// Bytes are written under write leases only. The leader sets the fence when it has revoked them all
// (gates.h), and gives none afterwards (export_guard.h). Mutations are refused here, also those
// that were on their way. Administrators keep their snapshots and rules, and may empty the trash.
#include "metad/namespace/ops/mutations.h"
#include "metad/namespace/replies.h"

namespace lumeofs::metad {

// The leader has refused each operation of a batch already, for want of its lease.
Errc check_write_fence(Tables& t, const wire::MutationT& mutation) {
    const bool passes = mutation.batch || (mutation.session == 0 && !mutation.op.AsRestore());
    return !passes && t.directives.has(wire::DirectiveKind::write_fence, {}) ? Errc::rofs
                                                                             : Errc::ok;
}

static Reply set_write_fence(OpContext& ctx, const wire::SetWriteFenceT& op) {
    if (ctx.session) return reply_error(Errc::perm);
    wire::ApplyDirectiveT fence;
    fence.kind = wire::DirectiveKind::write_fence;
    fence.withdraw = !op.enable;
    return ctx.t.directives.has(fence.kind, {}) == op.enable ? Reply() : direct(ctx, fence);
}

const MutationRules kSetWriteFence = {
    .apply = [](OpContext& ctx,
                const auto& op) { return set_write_fence(ctx, *op.AsSetWriteFence()); },
    .grows = never_grows,
    .too_long = has_no_list,
    .of_administrators = true,
};

}  // namespace lumeofs::metad

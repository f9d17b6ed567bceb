// SPDX-License-Identifier: Apache-2.0
#include "metad/service/mutation_checks.h"

#include "common/wire/footprint.h"
#include "metad/sessions/export_guard.h"

namespace lumeofs::metad {

Status check_asker(Leader& leader, SessionId id, const wire::MutationOpUnion& op) {
    const LiveSession* session = leader.clients.sessions.active(id);
    if (!session) return Status(Errc::no_session, "the session was ended");
    if (!session->peer || session->lapse == Lapse::committed)
        return Status(Errc::unavailable, "attach first");
    if (leader.passes.has_ended(session->credential)) return Status(Errc::acces);
    // A file must not be emptied for a rewrite that cannot follow.
    if (op.AsSetAttr() && wire::footprint_of(op).may_cut)
        LFS_TRY(leader.clients.check_not_stopped(id, InodeId{op.AsSetAttr()->ino}));
    return ExportGuard(leader.clients, id).check(op);
}

}  // namespace lumeofs::metad

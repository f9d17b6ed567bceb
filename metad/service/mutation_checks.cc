// SPDX-License-Identifier: Apache-2.0
#include "metad/service/mutation_checks.h"

#include <memory>
#include <utility>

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
    if (const auto* job = op.AsStartTreeJob();
        job && job->bypasses_trash && !leader.format().has(Feature::trash_bypass))
        return Status(Errc::nosys, "skipping the trash needs cluster format 4");
    return ExportGuard(leader.clients, id).check(op);
}

std::optional<MutationReply> answer_early_mark(Leader& leader, const wire::MutationT& mutation) {
    const wire::SetAttrT* set = mutation.batch ? nullptr : mutation.op.AsSetAttr();
    if (!set || set->lost_at_version == 0 || leader.format().has(Feature::loss_marks))
        return std::nullopt;
    const auto file = leader.state.inode(InodeId{set->ino});
    if (!file) return MutationReply(Status(Errc::noent));
    if (file->version != set->lost_at_version) return MutationReply(Status(Errc::conflict));
    if (set->valid != 0) return std::nullopt;
    wire::MetaReplyT reply;
    reply.attr = std::make_unique<wire::AttrT>(*file);
    return MutationReply(std::move(reply));
}

}  // namespace lumeofs::metad

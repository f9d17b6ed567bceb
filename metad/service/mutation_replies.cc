// SPDX-License-Identifier: Apache-2.0
#include "metad/service/mutation_replies.h"

#include "common/wire/footprint.h"
#include "metad/sessions/export_guard.h"

namespace lumeofs::metad {

void add_volatile_parts(Leader& leader, SessionService& sessions, RunningMutation& run) {
    const auto* make = run.mutation.op.AsMake();
    if (!make || make->open_flags == 0 || run.reply.code() != Errc::ok) return;
    LiveSession* session = leader.clients.sessions.active(run.session);
    wire::MetaReplyT* message = run.reply.edit();
    if (!session || !message || !message->attr) return;
    const InodeId ino{message->attr->ino};
    // The reply stored with the slot is as old as the command. A lease that is given now needs the
    // file as it is now; a file that is gone meanwhile gets none.
    auto now = leader.state.inode(ino);
    if (!now) return;
    message->attr = std::make_unique<wire::AttrT>(std::move(*now));
    const bool writer = (make->open_flags & static_cast<uint32_t>(wire::OpenFlags::write)) != 0;
    if (const Status no = ExportGuard(leader.clients, run.session).check_data(ino, writer);
        !no.is_ok()) {
        run.reply = MutationReply(no);
        return;
    }
    // If it was there already its lease may have to be recalled first: complete_open() grants none
    // then, and the client asks for it when it needs it.
    sessions.files().complete_open(*session, ino, writer, message);
    session->answered[run.mutation.slot] = {run.mutation.sequence, run.reply.bytes()};
}

void add_changes(Leader& leader, SessionService& sessions, RunningMutation& run, bool read_leases) {
    LiveSession* session = leader.clients.sessions.active(run.session);
    if (!session || run.reply.code() != Errc::ok) return;
    wire::MetaReplyT* message = run.reply.edit();
    if (!message) return;
    if (message->attr) {
        if (auto now = leader.state.inode(InodeId{message->attr->ino})) {
            if (message->quota) leader.state.add_quota_rooms(InodeId{now->ino}, message);
            *message->attr = *now;
            if (read_leases) sessions.read_grants().keep_changed(*session, *now, message);
        }
    }
    for (InodeId ino : run.touched) {
        auto now = leader.state.inode(ino);
        if (now) {
            if (read_leases) sessions.read_grants().keep_changed(*session, *now, message);
        } else {
            now.emplace();
            now->ino = ino.value;
        }
        message->changed.push_back(std::make_unique<wire::AttrT>(*now));
    }
    ExportGuard guard(leader.clients, run.session);
    guard.add_xattrs(message);
    if (const InodeId ino = wire::attributes_changed_by(run.mutation.op)) {
        const InodeId directory = leader.state.directory_of(ino);
        if (directory && guard.check_inside(directory).is_ok())
            message->directory = directory.value;
    }
    if (message->grant_number == 0) message->grant_number = ++session->grants;
    // This may answer other requests, which must get later numbers (N15).
    for (const auto& attr : message->changed) {
        if (attr->mode == 0) leader.clients.readers.give_back(run.session, InodeId{attr->ino});
    }
}

}  // namespace lumeofs::metad

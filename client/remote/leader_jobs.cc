// SPDX-License-Identifier: Apache-2.0
// The client's side of tree jobs. They are requests of its session, so they have the rights of its
// user and export, and start exactly once.
#include "client/mount.h"
#include "client/remote/inside.h"

namespace lumeofs::client {
namespace {

wire::StartTreeJobT job_request(wire::TreeJobKind kind, InodeId top, const std::string& path) {
    wire::StartTreeJobT op;
    op.kind = kind;
    op.top = top.value;
    op.path = path;
    return op;
}

Status check_live(InodeId ino) { return ViewNumbers::is_view(ino) ? Status(Errc::rofs) : Status(); }

}  // namespace

template <typename Op>
Result<uint64_t> RemoteFs::Inside::order_job(Op op) {
    wire::MutationOpUnion any;
    any.Set(std::move(op));
    const auto answer = await<MetaAnswer>(
        loop, [&](auto done) { vfs->parts().meta().mutate(Change::plain, caller, any, done); });
    LFS_TRY(answer.status);
    return answer.reply.changes;
}

Result<uint64_t> RemoteFs::start_removal(const std::string& directory, bool bypasses_trash) {
    LFS_ASSIGN(const Location at, locate(directory));
    if (at.name.empty() || at.name == "." || at.name == "..")
        return Status(Errc::inval, "the root directory, . and .. cannot be removed");
    LFS_ASSIGN(const Attr top, find_link(at));
    LFS_TRY(check_live(top.ino));
    wire::StartTreeJobT op = job_request(wire::TreeJobKind::remove, top.ino, directory);
    op.parent = at.parent.value;
    op.name = at.name;
    op.bypasses_trash = bypasses_trash;
    return inside_->order_job(std::move(op));
}

Result<uint64_t> RemoteFs::start_chown(const std::string& directory, const SetAttrs& owner) {
    LFS_ASSIGN(const Attr top, find_link(directory));
    LFS_TRY(check_live(top.ino));
    wire::StartTreeJobT op = job_request(wire::TreeJobKind::chown, top.ino, directory);
    op.owner = std::make_unique<wire::SetAttrT>();
    if (owner.uid) op.owner->valid |= static_cast<uint32_t>(wire::SetAttrBits::uid);
    if (owner.gid) op.owner->valid |= static_cast<uint32_t>(wire::SetAttrBits::gid);
    op.owner->uid = owner.uid.value_or(0);
    op.owner->gid = owner.gid.value_or(0);
    return inside_->order_job(std::move(op));
}

Result<uint64_t> RemoteFs::start_clone(const std::string& directory, const std::string& path) {
    Inside& in = *inside_;
    LFS_ASSIGN(const Attr top, find(directory));
    wire::StartTreeJobT op = job_request(wire::TreeJobKind::clone, top.ino, directory);
    if (ViewNumbers::is_view(top.ino)) {
        const auto seen = await<Seen>(in.loop, [&](auto done) {
            done(in.vfs->parts().meta().views.find(top.ino).value_or(Seen()));
        });
        if (!wire::is_snapshot(seen.view)) return Status(Errc::opnotsupp);
        op.top = seen.ino.value;
        op.snapshot = seen.view;
    }
    LFS_ASSIGN(const Location at, locate(path));
    LFS_TRY(check_live(at.parent));
    op.parent = at.parent.value;
    op.name = at.name;
    return in.order_job(std::move(op));
}

Result<Json> RemoteFs::own_jobs(uint64_t id) {
    Inside& in = *inside_;
    wire::GetTreeJobsT op;
    op.job = id;
    MetaAnswer answer;
    do {  // a job outlives the session that started it
        answer = await<MetaAnswer>(
            in.loop, [&](auto done) { in.vfs->parts().meta().query(in.caller, op, done, true); });
    } while (answer.status.code() == Errc::no_session);
    LFS_TRY(answer.status);
    return Json::parse(as_text(answer.reply.data));
}

Status RemoteFs::cancel_job(uint64_t id) {
    wire::CancelTreeJobT op;
    op.job = id;
    return inside_->order_job(std::move(op)).status();
}

}  // namespace lumeofs::client

// SPDX-License-Identifier: Apache-2.0
// create, mkdir, mknod, symlink.
#include <sys/stat.h>

#include "metad/namespace/apply/replies.h"
#include "metad/namespace/files/depth.h"
#include "metad/namespace/files/file_data.h"
#include "metad/namespace/files/names.h"
#include "metad/namespace/files/orphans.h"
#include "metad/namespace/files/permission.h"
#include "metad/namespace/mirror/mirror_state.h"
#include "metad/namespace/ops/mutations.h"
#include "metad/namespace/ops/revert.h"
#include "metad/namespace/quotas/quotas.h"

namespace lumeofs::metad {

namespace {

Errc check_type(const wire::MakeT& op) {
    switch (op.mode & S_IFMT) {
        case S_IFREG:
        case S_IFDIR:
        case S_IFIFO:
        case S_IFSOCK:
        case S_IFCHR:
        case S_IFBLK: return Errc::ok;
        case S_IFLNK:
            if (op.target.empty()) return Errc::noent;
            if (op.target.size() > kMaxSymlinkBytes) return Errc::nametoolong;
            return op.target.find('\0') == std::string::npos ? Errc::ok : Errc::inval;
        default: return Errc::inval;
    }
}

Reply answer_existing(OpContext& ctx, const wire::MakeT& op, const DentryRow& dentry) {
    const std::optional<InodeRow> old = ctx.t.inodes.load(dentry.ino);
    if (!old) {
        ctx.t.complain("a name without an inode");
        return reply_error(Errc::io);
    }
    if (op.exclusive || !S_ISREG(op.mode) || !old->is_regular()) {
        return reply_error(Errc::exist, *old);
    }
    Reply reply = reply_attr(*old);
    reply.existed = true;
    return reply;
}

Reply make_nameless(OpContext& ctx, const wire::MakeT& op, const InodeRow& parent) {
    if (!S_ISREG(op.mode)) return reply_error(Errc::inval);
    // A mirror needs its scratch files also below a root that has become immutable.
    if (Errc e = may_add(ctx.caller, parent);
        e != Errc::ok && load_mirror(ctx.t).holder != ctx.session.value)
        return reply_error(e);
    InodeRow row = new_inode(ctx, op, parent);
    row.nlink = 0;
    if (!op.exclusive) row.flags |= InodeFlags::kLinkable;
    orphan_created(ctx, row);
    ctx.t.inodes.insert(row);
    return reply_attr(row);
}

}  // namespace

InodeRow new_inode(OpContext& ctx, const wire::MakeT& op, const InodeRow& parent) {
    const InodeId ino = ctx.logged ? InodeId{ctx.logged->ino} : ctx.t.state.next_inode();
    // No number is used twice, so the reply need not search these tables.
    ctx.t.xattrs.note_new_inode(ino);
    ctx.t.growers.note_new_inode(ino);
    const Birth birth{ino, op.mode, op.rdev, ctx.caller.uid, ctx.caller.gid, op.target.size()};
    InodeRow row = born_in(parent, birth, ctx.now_ns);
    if (!row.is_dir() && (row.mode & (S_ISGID | S_IXGRP)) == (S_ISGID | S_IXGRP) &&
        !keeps_setgid(ctx.caller, row.gid)) {
        row.mode &= ~static_cast<uint32_t>(S_ISGID);
    }
    row.is_inline = row.is_regular();
    if (op.data_pending && row.is_regular()) row.flags |= InodeFlags::kDataPending;
    row.taken = ctx.index;  // nobody had it before
    row.parent = parent.ino;
    if (!row.is_symlink()) inherit_acl(ctx, parent, row);
    ++ctx.t.state.totals.inodes;
    return row;
}

InodeRow add_named(OpContext& ctx, const wire::MakeT& op, InodeRow& parent) {
    const InodeRow row = new_inode(ctx, op, parent);
    ctx.t.inodes.insert(row);
    if (row.is_symlink()) set_inline(ctx.t, row, 0, as_view(op.target));
    ctx.t.dentries.insert({parent.ino, op.name, row.ino, dentry_type(row), ++parent.last_cookie});
    if (row.is_dir()) ++parent.nlink;
    return row;
}

static Reply make(OpContext& ctx, const wire::MakeT& op) {
    InodeRow parent;
    if (Errc e = load_dir(ctx.t, InodeId{op.parent}, &parent); e != Errc::ok) return reply_error(e);
    if (op.nameless) return make_nameless(ctx, op, parent);
    if (Errc e = check_new_name(op.name, Errc::exist); e != Errc::ok) return reply_error(e);
    if (!may(ctx.caller, parent, kMayExecute)) return reply_error(Errc::acces);
    if (std::optional<DentryRow> old = ctx.t.dentries.load(parent.ino, op.name)) {
        return answer_existing(ctx, op, *old);
    }
    if (parent.nlink == 0) return reply_error(Errc::noent);  // removed, but still open
    if (Errc e = check_type(op); e != Errc::ok) return reply_error(e);
    if (Errc e = may_add(ctx.caller, parent); e != Errc::ok) return reply_error(e);
    if (ctx.caller.ids && (S_ISCHR(op.mode) || S_ISBLK(op.mode))) return reply_error(Errc::perm);
    if (S_ISDIR(op.mode) && parent.nlink >= kMaxLinks) return reply_error(Errc::mlink);
    // A logged mkdir cannot be refused; clients send the 65th nested one directly.
    if (S_ISDIR(op.mode) && !ctx.logged) {
        if (Errc e = check_depth_of_new(ctx.t, parent.ino); e != Errc::ok) return reply_error(e);
    }
    if (Errc e = check_quota(ctx, parent.ino, {.files = 1}); e != Errc::ok) return reply_error(e);
    if (Errc e = check_owners_of_new(ctx, parent); e != Errc::ok) return reply_error(e);

    if (op.revert && !ctx.session && ctx.t.format().has(Feature::whole_rollbacks))
        return recreate_inode(ctx, op, parent);
    const InodeRow row = add_named(ctx, op, parent);
    touch_dir(parent, ctx.now_ns);
    ctx.t.inodes.update(parent);
    return reply_attr(row);
}

void make_whiteout(OpContext& ctx, InodeRow& parent, const std::string& name) {
    wire::MakeT op;
    op.name = name;
    op.mode = S_IFCHR;
    add_named(ctx, op, parent);
}

const MutationRules kMake = {
    .apply = [](OpContext& ctx, const auto& op) { return make(ctx, *op.AsMake()); },
    // A name that is there is no growth.
    .grows =
        [](FileReads& files, const wire::MutationT& mutation) {
            const auto* op = mutation.op.AsMake();
            return !files.resolve(InodeId{op->parent}, op->name);
        },
    .too_long = has_no_list,
};

}  // namespace lumeofs::metad

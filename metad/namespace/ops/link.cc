// SPDX-License-Identifier: Apache-2.0
// link(2): one more name of an inode that is no directory.
#include "common/base/set_id.h"
#include "metad/namespace/apply/replies.h"
#include "metad/namespace/files/names.h"
#include "metad/namespace/files/permission.h"
#include "metad/namespace/ops/mutations.h"
#include "metad/namespace/quotas/quotas.h"

namespace lumeofs::metad {

// fs.protected_hardlinks, which his kernel has waived if it took him for root.
static bool may_pin(const wire::CallerT& caller, const InodeRow& row) {
    return owns(caller, row) || (row.is_regular() && row.mode == without_set_id(row.mode, true) &&
                                 may(caller, row, kMayRead | kMayWrite));
}

static Reply link(OpContext& ctx, const wire::LinkT& op) {
    InodeRow parent;
    if (Errc e = load_dir(ctx.t, InodeId{op.new_parent}, &parent); e != Errc::ok) {
        return reply_error(e);
    }
    if (Errc e = check_new_name(op.new_name, Errc::exist); e != Errc::ok) return reply_error(e);
    std::optional<InodeRow> row = ctx.t.inodes.load(InodeId{op.ino});
    if (!row) return reply_error(Errc::noent);
    if (!may(ctx.caller, parent, kMayExecute)) return reply_error(Errc::acces);
    if (ctx.t.dentries.load(parent.ino, op.new_name)) return reply_error(Errc::exist);
    // An inode that has lost its names is on its way out; it does not come back.
    const bool first_name = row->has(InodeFlags::kLinkable);
    if (parent.nlink == 0 || (row->nlink == 0 && !first_name)) return reply_error(Errc::noent);
    if (row->is_dir() || row->has(InodeFlags::kProtected)) return reply_error(Errc::perm);
    if (ctx.caller.ids && !may_pin(ctx.caller, *row)) return reply_error(Errc::perm);
    // A rollback, which has no session, only gives back a name that the file had.
    if (row->has(InodeFlags::kLostData) && ctx.session) return reply_lost_data();
    if (row->nlink >= kMaxLinks) return reply_error(Errc::mlink);
    if (Errc e = may_add(ctx.caller, parent); e != Errc::ok) return reply_error(e);
    const Errc fits =
        first_name ? check_first_name(ctx, *row, parent.ino) : check_link(ctx, *row, parent.ino);
    if (fits != Errc::ok) return reply_error(fits);

    touch_dir(parent, ctx.now_ns);
    add_name(ctx, *row, parent, op.new_name);
    return reply_attr(*row);
}

const MutationRules kLink = {
    .apply = [](OpContext& ctx, const auto& op) { return link(ctx, *op.AsLink()); },
    .grows = always_grows,
    .too_long = has_no_list,
};

}  // namespace lumeofs::metad

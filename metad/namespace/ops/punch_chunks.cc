// SPDX-License-Identifier: Apache-2.0
// Whole chunks become holes.
#include "metad/namespace/apply/replies.h"
#include "metad/namespace/files/file_data.h"
#include "metad/namespace/files/names.h"
#include "metad/namespace/ops/mutations.h"

namespace lumeofs::metad {

static Reply punch_chunks(OpContext& ctx, const wire::PunchChunksT& op) {
    InodeRow row;
    if (Errc e = load_regular(ctx.t, InodeId{op.ino}, &row); e != Errc::ok) return reply_error(e);
    if (op.truncate_generation < row.truncate_generation) return reply_error(Errc::conflict, row);
    if (op.count == 0) return reply_error(Errc::inval);

    // While inline data moves out the chunks hold what is not visible yet. Its mover, which writes
    // nothing else meanwhile, takes the move back with this: there was no room for it.
    if (!row.is_inline) {
        drop_range(ctx, row, op.first, uint64_t{op.first} + op.count - 1);
    } else if (auto mover = ctx.t.growers.load(row.ino); mover && mover->session == ctx.session) {
        cut_tail(ctx, row);
    }
    row.mtime = FileTime::of(ctx.now_ns);
    count_data_change(ctx.t, row);
    touch(row, ctx.now_ns);
    ctx.t.inodes.update(row);
    return reply_attr(row);
}

const MutationRules kPunchChunks = {
    .apply = [](OpContext& ctx, const auto& op) { return punch_chunks(ctx, *op.AsPunchChunks()); },
    .grows = never_grows,
    .too_long = has_no_list,
};

}  // namespace lumeofs::metad

// SPDX-License-Identifier: Apache-2.0
// Times of access. The version stays: whoever keeps the inode, or its pages, may go on.
#include "metad/namespace/ops/op.h"

namespace lumeofs::metad {

Reply touch_atimes(OpContext& ctx, const wire::TouchT& op) {
    for (const wire::Touched& one : op.inodes) {
        const std::optional<InodeRow> row = ctx.t.inodes.load(InodeId{one.ino()});
        const AtimeMove move{FileTime(one.seen()), FileTime(one.atime())};
        if (!row || !move.counts(row->atime, row->ctime_ns)) continue;
        ctx.t.inodes.set_atime(row->ino, move.atime);
    }
    return Reply();
}

}  // namespace lumeofs::metad

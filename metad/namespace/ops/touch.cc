// SPDX-License-Identifier: Apache-2.0
// Times of access. The version stays: whoever keeps the inode, or its pages, may go on.
#include "metad/namespace/ops/op.h"

namespace lumeofs::metad {

Reply touch_atimes(OpContext& ctx, const wire::TouchT& op) {
    for (const wire::Touched& one : op.inodes) {
        std::optional<InodeRow> row = ctx.t.inodes.load(InodeId{one.ino()});
        if (!row || row->atime.bits() < one.seen() || row->atime.bits() >= one.atime()) continue;
        row->atime = FileTime(one.atime());
        ctx.t.inodes.update(*row);
    }
    return Reply();
}

}  // namespace lumeofs::metad

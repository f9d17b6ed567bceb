// SPDX-License-Identifier: Apache-2.0
// Times of access. The version stays: whoever keeps the inode, or its pages, may go on.
#include "metad/namespace/ops/mutations.h"

namespace lumeofs::metad {

static Reply touch_atimes(OpContext& ctx, const wire::TouchT& op) {
    for (const wire::Touched& one : op.inodes) {
        const std::optional<InodeRow> row = ctx.t.inodes.load(InodeId{one.ino()});
        const AtimeMove move{FileTime(one.seen()), FileTime(one.atime())};
        if (!row || !move.counts(row->atime, row->ctime_ns)) continue;
        ctx.t.inodes.set_atime(row->ino, move.atime);
    }
    return Reply();
}

const MutationRules kTouch = {
    .apply = [](OpContext& ctx, const auto& op) { return touch_atimes(ctx, *op.AsTouch()); },
    .grows = never_grows,
    .too_long = [](const auto& op) { return op.AsTouch()->inodes.size() > kMaxTouchedPerRequest; },
};

}  // namespace lumeofs::metad

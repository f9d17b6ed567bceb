// SPDX-License-Identifier: Apache-2.0
// Files that were open for writing have been closed. Only the change log hears of it.
#include <set>

#include "metad/namespace/ops/mutations.h"

namespace lumeofs::metad {

static Reply record_closes(OpContext& ctx, const wire::ClosedT& op) {
    ChangeRecorder recorder(ctx.t, ctx.session);
    wire::CallerT opener;
    std::set<std::pair<uint64_t, uint32_t>> seen;
    for (const wire::ClosedFile& file : op.files) {
        const std::optional<InodeRow> row = ctx.t.inodes.load(InodeId{file.ino()});
        if (!row || !row->is_regular() || !seen.emplace(file.ino(), file.uid()).second) continue;
        ctx.t.edits.note(row->ino, InodeEdit::closed);
        opener.uid = file.uid();
        recorder.record(opener.uid == UINT32_MAX ? nullptr : &opener);
    }
    return Reply();
}

const MutationRules kClosed = {
    .apply = [](OpContext& ctx, const auto& op) { return record_closes(ctx, *op.AsClosed()); },
    .grows = never_grows,
    .too_long = [](const auto& op) { return op.AsClosed()->files.size() > kMaxClosedPerRequest; },
};

}  // namespace lumeofs::metad

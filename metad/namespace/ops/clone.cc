// SPDX-License-Identifier: Apache-2.0
// A file gets the chunks of another, by reference: both are frozen from then on.
//
// A piece is shared whole, or up to the end of the source if the target has nothing behind that.
// The pieces are done in their order, as many as fit into the command; the reply says how far.
#include <algorithm>

#include "common/base/set_id.h"
#include "metad/namespace/apply/replies.h"
#include "metad/namespace/files/file_data.h"
#include "metad/namespace/files/names.h"
#include "metad/namespace/files/permission.h"
#include "metad/namespace/ops/mutations.h"
#include "metad/namespace/ops/revert.h"
#include "metad/namespace/quotas/quotas.h"

namespace lumeofs::metad {

namespace {

// A hole before the piece, the row in its place, and the end of the command.
constexpr uint64_t kRowsPerPieceMax = 2 * kRowsPerFreeMax + 2 * kRowsPerChunkDropMax + 40;

// The bytes that can be shared; 0: none.
uint64_t shared_length(const wire::CloneT& op, const InodeRow& from, const InodeRow& to) {
    if (op.from_offset % kChunkSize != 0 || op.to_offset % kChunkSize != 0) return 0;
    if (from.is_inline || op.from_offset >= from.size) return 0;
    const uint64_t rest = from.size - op.from_offset;
    if (op.length >= rest && op.to_offset + rest >= to.size) return rest;
    return std::min(op.length, rest) / kChunkSize * kChunkSize;
}

// The shared pieces replace those of the target. Of a sparse source, one command's pieces count.
Growth growth_by_clone(Tables& t,
                       const wire::CloneT& op,
                       const InodeRow& from,
                       const InodeRow& to) {
    const uint64_t length = shared_length(op, from, to), size = op.to_offset + length;
    if (!t.tree.counts_holes_of(to.ino) || (!t.rules.has_quotas() && !t.rules.has_owner_quotas()))
        return {size, size};
    const auto first = static_cast<uint32_t>(op.from_offset / kChunkSize);
    const auto to_first = static_cast<uint32_t>(op.to_offset / kChunkSize);
    auto count = static_cast<uint32_t>((length + kChunkSize - 1) / kChunkSize);
    uint64_t blocks = (length + kBlockSize - 1) / kBlockSize;
    if (from.stored_size() < from.charged_size()) {
        uint32_t next = 0;
        blocks = 0;
        for (const MapRow& map :
             Moment(t, op.snapshot)
                 .pieces(from, first, first + count - 1, kMaxChunksPerClone, &next))
            blocks += map.blocks;
        if (next != 0) count = next - first;
    }
    const uint64_t replaced = t.map.live_blocks(to.ino, to_first, to_first + count - 1);
    return {size, (to.blocks - replaced + blocks) * kBlockSize};
}

Errc check(OpContext& ctx, const wire::CloneT& op, const InodeRow& from, const InodeRow& to) {
    if (op.to_offset >= kFileSizeLimit) return Errc::fbig;
    const uint64_t length = shared_length(op, from, to);
    if (length > kFileSizeLimit - op.to_offset) return Errc::fbig;
    if (length == 0 || (op.snapshot == 0 && from.ino == to.ino)) return Errc::opnotsupp;
    // A chunk has one policy.
    if (policy_of(ctx.t, from.ino).text() != policy_of(ctx.t, to.ino).text())
        return Errc::opnotsupp;
    if (Errc e = check_growth(ctx, to, growth_by_clone(ctx.t, op, from, to), from); e != Errc::ok)
        return e;
    // Inline bytes that stay would have to move out.
    if (to.is_inline && op.to_offset != 0 && !ctx.t.inline_data.load(to.ino).empty())
        return Errc::opnotsupp;
    return ctx.t.growers.load(to.ino) ? can_cut_tail(ctx.t, to) : Errc::ok;
}

void put_piece(OpContext& ctx, InodeRow& to, const MapRow& map) {
    add_reference(ctx, map);  // first: the row in the way may name the same chunk
    if (const std::optional<MapRow> old = ctx.t.map.load(to.ino, map.index)) {
        if (live_map(ctx.t, to, map.index)) to.blocks -= old->blocks;
        drop_map_row(ctx, *old);
        --to.chunks;
    }
    ctx.t.map.save(map);
    ++to.chunks;
    to.blocks += map.blocks;
}

// The last piece may have been cut by this very command, and no clean-up hides a row so young.
void make_hole(OpContext& ctx, InodeRow& to, uint64_t first, uint64_t last) {
    const uint64_t end = to.size / kChunkSize;
    if (first <= end && end <= last) drop_range(ctx, to, end, end);
    drop_range(ctx, to, first, last);
}

// Returns the bytes that are done: never 0.
uint64_t share(OpContext& ctx, const wire::CloneT& op, const InodeRow& from, InodeRow& to) {
    const uint64_t length = shared_length(op, from, to);
    const uint64_t first = op.from_offset / kChunkSize, to_first = op.to_offset / kChunkSize;
    uint64_t count = (length + kChunkSize - 1) / kChunkSize;
    uint32_t next = 0;
    const std::vector<MapRow> rows = Moment(ctx.t, op.snapshot)
                                         .pieces(from,
                                                 static_cast<uint32_t>(first),
                                                 static_cast<uint32_t>(first + count - 1),
                                                 kMaxChunksPerClone,
                                                 &next);
    if (next != 0) count = next - first;
    uint64_t done = 0;  // pieces
    for (MapRow map : rows) {
        if (done > 0 && ctx.rows_used() + kRowsPerPieceMax > kMaxRowsPerCommand)
            return done * kChunkSize;
        const uint64_t piece = map.index - first;
        if (piece > done) make_hole(ctx, to, to_first + done, to_first + piece - 1);
        // Behind the size there may be the tail of a writer that has died [7].
        map.valid_to = std::min(map.valid_to, bytes_below(from.size, map.index));
        map.blocks = std::min(map.blocks,
                              static_cast<uint32_t>((map.valid_to + kBlockSize - 1) / kBlockSize));
        map.ino = to.ino;
        map.index = static_cast<uint32_t>(to_first + piece);
        map.born = ctx.index;
        put_piece(ctx, to, map);
        done = piece + 1;
    }
    if (done < count) make_hole(ctx, to, to_first + done, to_first + count - 1);
    return std::min(length, count * kChunkSize);
}

Reply save_clone_target(OpContext& ctx,
                        const wire::CloneT& op,
                        const InodeRow& from,
                        InodeRow& to) {
    drop_capability(ctx, to);
    if (op.clear_suid) to.mode = without_set_id(to.mode, in_group(ctx.caller, to.gid));
    to.mtime = FileTime::of(ctx.now_ns);
    count_data_change(ctx.t, to);
    if (ctx.t.format().has(Feature::marked_copies)) to.flags |= from.flags & InodeFlags::kLostData;
    touch(to, ctx.now_ns);
    ctx.t.inodes.update(to);
    return reply_attr(to);
}

Reply clone_over(OpContext& ctx, const wire::CloneT& op, const InodeRow& from, InodeRow& to) {
    const bool resumes = op.from_offset != 0;
    if (from.ino == to.ino || op.from_offset % kChunkSize != 0 ||
        (resumes && op.from_offset >= from.size))
        return reply_error(Errc::inval);
    // Another client's write or truncation has cleared the mark, or another replacement has begun.
    // A resumed command carries the truncate generation of its last reply in `to_offset`.
    if (resumes && (!to.has(InodeFlags::kDataPending) || op.to_offset != to.truncate_generation))
        return reply_error(Errc::stale);
    if (Errc e = check_growth(ctx, to, {from.size, from.stored_size()}, from); e != Errc::ok)
        return reply_error(e);
    if (Errc e = ctx.t.growers.load(to.ino) ? can_cut_tail(ctx.t, to) : Errc::ok; e != Errc::ok)
        return reply_error(e);
    const std::optional<uint64_t> next = replace_contents(ctx, op, from, to);
    Reply reply = save_clone_target(ctx, op, from, to);
    reply.more = next.has_value();
    reply.changes = next.value_or(0);
    return reply;
}

}  // namespace

static Reply clone(OpContext& ctx, const wire::CloneT& op) {
    if (!ctx.session) return revert_inode(ctx, op);
    if (op.snapshot != 0 && !is_in_snapshot(ctx.t, InodeId{op.from}, op.snapshot))
        return reply_error(Errc::stale);
    InodeRow from, to;
    if (Errc e = load_regular({ctx.t, op.snapshot}, InodeId{op.from}, &from); e != Errc::ok)
        return reply_error(e);
    if (Errc e = load_regular(ctx.t, InodeId{op.to}, &to); e != Errc::ok) return reply_error(e);
    if (!may(ctx.caller, from, kMayRead) || !may(ctx.caller, to, kMayWrite))
        return reply_error(Errc::acces);
    if (to.has(InodeFlags::kProtected)) return reply_error(Errc::perm);
    if (op.replaces && ctx.t.format().has(Feature::content_replacement))
        return clone_over(ctx, op, from, to);
    if (Errc e = check(ctx, op, from, to); e != Errc::ok) return reply_error(e);

    if (ctx.t.growers.load(to.ino)) cut_tail(ctx, to);
    if (to.is_inline) set_inline(ctx.t, to, ctx.t.inline_data.load(to.ino).size(), View());
    to.is_inline = false;
    const uint64_t done = share(ctx, op, from, to);
    set_size(ctx.t, to, std::max(to.size, op.to_offset + done));
    Reply reply = save_clone_target(ctx, op, from, to);
    reply.changes = done;
    return reply;
}

const MutationRules kClone = {
    .apply = [](OpContext& ctx, const auto& op) { return clone(ctx, *op.AsClone()); },
    .grows = always_grows,
    .too_long = has_no_list,
};

}  // namespace lumeofs::metad

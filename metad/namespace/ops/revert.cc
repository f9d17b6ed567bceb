// SPDX-License-Identifier: Apache-2.0
#include "metad/namespace/ops/revert.h"

#include <sys/stat.h>

#include <algorithm>

#include "common/base/name_rules.h"
#include "common/wire/bounds.h"
#include "metad/namespace/apply/replies.h"
#include "metad/namespace/files/file_data.h"
#include "metad/namespace/files/names.h"
#include "metad/namespace/retention/freed_rules.h"

namespace lumeofs::metad {
namespace {

constexpr uint32_t kRevertedFlags =
    InodeFlags::kOfChattr | InodeFlags::kMayLackData | InodeFlags::kLostData;
// A hole before a piece, the piece itself, and the end of the command.
constexpr uint64_t kRowsPerRevertedPiece = 2 * kRowsPerFreeMax + 2 * kRowsPerChunkDropMax + 40;
constexpr uint64_t kDataReverted = kFileSizeLimit;  // the offset once only attributes are left

class InodeRevert {
public:
    InodeRevert(OpContext& ctx, uint64_t snapshot, const InodeRow& from, InodeRow& to)
        : ctx_(ctx), then_(ctx.t, snapshot), from_(from), to_(to) {}

    uint64_t revert_data(uint64_t offset);  // returns the next offset
    bool revert_xattrs();                   // false: more are left
    void revert_attributes();

private:
    bool has_room(uint64_t rows) const { return ctx_.rows_used() + rows <= kMaxRowsPerCommand; }
    void replace_inline(View data);
    void revert_piece(MapRow piece);
    void adopt_chunk(const MapRow& piece);

    OpContext& ctx_;
    Tables& t_ = ctx_.t;
    const Moment then_;
    const InodeRow& from_;
    InodeRow& to_;
};

void InodeRevert::replace_inline(View data) {
    set_inline(t_, to_, t_.inline_data.load(to_.ino).size(), data);
    to_.is_inline = from_.is_inline;
}

// A chunk follows the policy of its owner, so one that only snapshots had needs a new owner.
// So does one whose owner has moved to a policy with fewer replicas.
void InodeRevert::adopt_chunk(const MapRow& piece) {
    const std::optional<ChunkRow> chunk = t_.chunks.load(piece.chunk);
    if (!chunk) return;
    const std::optional<InodeRow> owner = t_.inodes.load(chunk->owner);
    const auto used = owner ? live_map(t_, *owner, chunk->index) : std::nullopt;
    if (used && used->chunk == chunk->id &&
        policy_of(t_, chunk->owner).replicas >= policy_of(t_, piece.ino).replicas)
        return;
    ChunkRow adopted = *chunk;
    adopted.owner = piece.ino;
    adopted.index = piece.index;
    t_.chunks.update(*chunk, adopted);
}

void InodeRevert::revert_piece(MapRow piece) {
    const uint64_t recorded = piece.valid_to;
    // A dead writer may have left data beyond the size [7].
    piece.valid_to = std::min(recorded, bytes_below(from_.size, piece.index));
    const std::optional<MapRow> live = live_map(t_, to_, piece.index);
    if (live && live->chunk == piece.chunk &&
        (live->valid_to == piece.valid_to ||
         (live->valid_to == recorded && to_.size == from_.size)))
        return;
    piece.blocks = std::min(piece.blocks,
                            static_cast<uint32_t>((piece.valid_to + kBlockSize - 1) / kBlockSize));
    piece.ino = to_.ino;
    piece.born = ctx_.index;
    add_reference(ctx_, piece);  // first, because the old row may name the same chunk
    if (const std::optional<MapRow> old = t_.map.load(to_.ino, piece.index)) {
        if (live) to_.blocks -= old->blocks;
        drop_map_row(ctx_, *old);
        --to_.chunks;
    }
    t_.map.save(piece);
    ++to_.chunks;
    to_.blocks += piece.blocks;
    adopt_chunk(piece);
}

// Between two commands the size covers both versions, so that no data lies beyond it.
uint64_t InodeRevert::revert_data(uint64_t offset) {
    ++to_.truncate_generation;  // rejects a size commit that is still on its way [17]
    if (from_.is_inline || to_.is_inline) {
        replace_inline(from_.is_inline ? then_.inline_data(from_.ino) : Bytes());
    }
    const uint64_t end = from_.is_inline ? 0 : (from_.size + kChunkSize - 1) / kChunkSize;
    uint64_t index = std::min(offset / kChunkSize, end);
    uint32_t next = 0;
    std::vector<MapRow> pieces;
    if (index < end) {
        pieces = then_.pieces(from_,
                              static_cast<uint32_t>(index),
                              static_cast<uint32_t>(end - 1),
                              kMaxChunksPerClone,
                              &next);
    }
    for (const MapRow& piece : pieces) {
        if (!has_room(kRowsPerRevertedPiece)) {
            next = piece.index;
            break;
        }
        if (piece.index > index) drop_range(ctx_, to_, index, piece.index - 1);
        revert_piece(piece);
        index = uint64_t{piece.index} + 1;
    }
    if (next != 0) {
        set_size(t_, to_, std::max(to_.size, from_.size));
        return index * kChunkSize;
    }
    drop_range(ctx_, to_, index, kLastChunkIndex);
    set_size(t_, to_, from_.size);
    to_.end_reservation();
    return kDataReverted;
}

bool InodeRevert::revert_xattrs() {
    constexpr uint64_t kRowsToFinish = 40;
    const std::vector<std::string> wanted = then_.xattr_names(from_.ino, kMaxXattrListBytes);
    for (const std::string& name : t_.xattrs.names(to_.ino, kMaxXattrListBytes)) {
        if (std::ranges::binary_search(wanted, name)) continue;
        if (!has_room(kRowsToFinish)) return false;
        t_.xattrs.remove(to_.ino, name);
        to_.flags &= ~InodeFlags::of_xattr(name);
    }
    for (const std::string& name : wanted) {
        const Bytes value = then_.xattr(from_.ino, name).value_or(Bytes());
        if (t_.xattrs.load(to_.ino, name) == value) continue;
        if (!has_room(kRowsToFinish)) return false;
        t_.xattrs.save(to_.ino, name, value);
        to_.flags |= InodeFlags::of_xattr(name);
    }
    return true;
}

void InodeRevert::revert_attributes() {
    to_.mode = from_.mode;
    to_.uid = from_.uid;
    to_.gid = from_.gid;
    to_.atime = from_.atime;
    to_.mtime = from_.mtime;
    to_.flags = (to_.flags & ~kRevertedFlags) | (from_.flags & kRevertedFlags);
}

// Saves `to`. Requires: its tail, if any, can be cut.
Reply revert_step(OpContext& ctx, const wire::CloneT& op, const InodeRow& from, InodeRow& to) {
    InodeRevert revert(ctx, op.snapshot, from, to);
    uint64_t offset = to.is_regular() ? op.from_offset : kDataReverted;
    const bool has_tail = to.is_regular() && ctx.t.growers.load(to.ino);
    // A cleanup cannot hide rows of its own command, so the tail gets a command to itself.
    if (has_tail) {
        cut_tail(ctx, to);
    } else if (offset < kDataReverted) {
        const uint64_t old_size = to.size;
        offset = revert.revert_data(offset);
        const bool is_mixed =
            offset < kDataReverted && (ctx.rows_used() > 0 || to.size != old_size);
        if (is_mixed && ctx.t.format().has(Feature::whole_rollbacks))
            to.flags |= InodeFlags::kDataPending;
    }
    const bool is_complete = !has_tail && offset >= kDataReverted && revert.revert_xattrs();
    count_data_change(ctx.t, to);
    if (is_complete) revert.revert_attributes();
    touch(to, ctx.now_ns);
    ctx.t.inodes.update(to);
    Reply reply = reply_attr(to);
    reply.more = !is_complete;
    reply.changes = offset;
    return reply;
}

// A regular file gets no name yet. The rule comes first, because chunks follow the policy.
InodeId add_empty_inode(OpContext& ctx, const wire::MakeT& op, InodeRow& parent) {
    InodeRow row = S_ISREG(op.mode) ? new_inode(ctx, op, parent) : add_named(ctx, op, parent);
    if (row.is_regular()) {
        row.nlink = 0;
        ctx.t.orphans.insert(row.ino);
        ctx.t.inodes.insert(row);
    }
    RuleRow rule = last_rule(ctx.t, InodeId{op.revert->from}, op.revert->snapshot);
    rule.ino = row.ino;
    rule.bytes.since = rule.inodes.since = 0;
    if (rule == RuleRow{row.ino}) return row.ino;
    row.flags |= InodeFlags::kRule;
    ctx.t.inodes.update(row);
    ctx.t.rules.save(rule);
    return row.ino;
}

}  // namespace

bool is_rollback_step(Tables& t, const wire::MutationT& mutation) {
    const wire::MutationOpUnion& op = mutation.op;
    if (mutation.session != 0 || mutation.batch) return false;
    return (op.AsMake() || op.AsLink() || op.AsUnlink() || op.AsRename() || op.AsSetAttr() ||
            op.AsClone()) &&
           t.format().has(Feature::snapshot_rollback);
}

Reply revert_inode(OpContext& ctx, const wire::CloneT& op) {
    if (!is_in_snapshot(ctx.t, InodeId{op.from}, op.snapshot)) return reply_error(Errc::stale);
    const std::optional<InodeRow> from = Moment(ctx.t, op.snapshot).inode(InodeId{op.from});
    std::optional<InodeRow> to = ctx.t.inodes.load(InodeId{op.to});
    if (!from || !to || to->nlink == 0) return reply_error(Errc::noent);
    if (((from->mode ^ to->mode) & S_IFMT) != 0) return reply_error(Errc::inval);
    const bool has_tail = to->is_regular() && ctx.t.growers.load(to->ino);
    if (Errc e = has_tail ? can_cut_tail(ctx.t, *to) : Errc::ok; e != Errc::ok)
        return reply_error(e);
    return revert_step(ctx, op, *from, *to);
}

Reply recreate_inode(OpContext& ctx, const wire::MakeT& op, InodeRow& parent) {
    const wire::CloneT& source = *op.revert;
    if (!is_in_snapshot(ctx.t, InodeId{source.from}, source.snapshot))
        return reply_error(Errc::stale);
    const auto from = Moment(ctx.t, source.snapshot).inode(InodeId{source.from});
    if (!from) return reply_error(Errc::noent);
    if (((from->mode ^ op.mode) & S_IFMT) != 0) return reply_error(Errc::inval);
    const InodeId ino = source.to != 0 ? InodeId{source.to} : add_empty_inode(ctx, op, parent);
    std::optional<InodeRow> to = ctx.t.inodes.load(ino);
    if (!to || (source.to != 0 && (to->nlink != 0 || !to->is_regular() || !from->is_regular())))
        return reply_error(Errc::noent);

    Reply reply = revert_step(ctx, source, *from, *to);
    if (to->nlink == 0 && reply.more) return reply;
    touch_dir(parent, ctx.now_ns);
    to->nlink == 0 ? add_name(ctx, *to, parent, op.name) : ctx.t.inodes.update(parent);
    reply.attr = reply_attr(*to).attr;
    return reply;
}

std::optional<uint64_t> replace_contents(OpContext& ctx,
                                         const wire::CloneT& op,
                                         const InodeRow& from,
                                         InodeRow& to) {
    uint64_t offset = op.from_offset;
    if (ctx.t.growers.load(to.ino)) {
        cut_tail(ctx, to);
    } else {
        offset = InodeRevert(ctx, op.snapshot, from, to).revert_data(offset);
        to.flags = (to.flags & ~InodeFlags::kMayLackData) | (from.flags & InodeFlags::kMayLackData);
        if (offset < kDataReverted) to.flags |= InodeFlags::kDataPending;
    }
    return offset < kDataReverted ? std::optional(offset) : std::nullopt;
}

}  // namespace lumeofs::metad

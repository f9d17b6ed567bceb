// SPDX-License-Identifier: Apache-2.0
// The size commit: written bytes become visible; a move-out ends; the write lease ends cleanly.
#include <algorithm>

#include "common/base/planted_bug.h"
#include "common/base/set_id.h"
#include "common/wire/write_name.h"
#include "metad/namespace/apply/replies.h"
#include "metad/namespace/changes/overwrites.h"
#include "metad/namespace/files/file_data.h"
#include "metad/namespace/files/names.h"
#include "metad/namespace/files/permission.h"
#include "metad/namespace/ops/mutations.h"

namespace lumeofs::metad {

namespace {

Errc check(const wire::CommitWriteT& op, const InodeRow& row, const GrowerRow* mine) {
    if (op.size > kFileSizeLimit) return Errc::fbig;
    if (Errc e = check_gathered(op.attrs.get()); e != Errc::ok) return e;
    if (op.truncate_generation < row.truncate_generation) return Errc::conflict;
    const bool moving = mine != nullptr && mine->moving_out;
    if (row.is_inline && op.moved_out && !moving) return Errc::conflict;
    if (row.is_inline && !op.moved_out && op.size > row.size) return Errc::conflict;
    // A session that is not the grower any more has had its tail cut, or never had the right to
    // one.
    if (op.size > row.size && mine == nullptr) return Errc::conflict;
    return Errc::ok;
}

// Chunks of this file that the commit names. Others were dropped meanwhile, or are none of ours.
std::vector<std::pair<ChunkRow, const wire::ChunkWritten*>> written_chunks(
    OpContext& ctx, const wire::CommitWriteT& op) {
    std::vector<std::pair<ChunkRow, const wire::ChunkWritten*>> found;
    for (const wire::ChunkWritten& one : op.written) {
        std::optional<ChunkRow> row = ctx.t.chunks.load(ChunkId{one.chunk()});
        if (row && row->owner.value == op.ino) found.emplace_back(std::move(*row), &one);
    }
    return found;
}

// From here on a copy that ends before is not read from, nor is one made from nothing [51 old
// copies that look whole]. (A name from before the chunk went on stands for what is lost.)
void note_reached(OpContext& ctx, const ChunkRow& row, const WriteName& reached) {
    if (reached <= row.reached || reached.epoch > row.epoch || reached.epoch < row.went_on) return;
    ctx.t.chunks.set_reached(row.id, reached);
}

// A client of release 0.2.0 does not say where its reservation ends. The blocks give a lower bound.
void infer_reservation(Tables& t, InodeRow& row, uint32_t index, uint32_t blocks) {
    if (!row.has(InodeFlags::kReservesTail) || blocks == 0 || blocks > kBlocksPerChunk ||
        !t.format().has(Feature::charged_reservations))
        return;
    const uint64_t end = index * kChunkSize + (blocks - 1) * kBlockSize + 1;
    row.reserved_end = std::max(row.reserved_end, end);
}

void count_change(Tables& t, const wire::CommitWriteT& op, InodeRow& row) {
    if (op.mtime == 0 && op.size <= row.size && op.written.empty()) return;
    count_data_change(t, row);
    if (op.appends && !row.is_inline && t.format().has(Feature::append_counts)) ++row.appends;
}

wire::NextWrites next_writes(Tables& t, const wire::CommitWriteT& op, const InodeRow& row) {
    const bool is_known =
        op.next_writes == wire::NextWrites::overwrites || op.next_writes == wire::NextWrites::none;
    const bool applies =
        t.format().has(Feature::next_writes) && !op.release && !op.partial_lease && !row.is_inline;
    return is_known && applies ? op.next_writes : wire::NextWrites::unstated;
}

// A commit that states no size announces overwrites. A writer that has taken its lease again goes
// on without a second announcement, but none of its commits says that it only appends (A9).
void track_overwrites(OpContext& ctx, const wire::CommitWriteT& op, InodeRow& row) {
    const wire::NextWrites next = next_writes(ctx.t, op, row);
    const bool announces_ahead = next == wire::NextWrites::overwrites;
    if (announces_ahead) row.flags |= InodeFlags::kOverwriting;
    if (op.size == 0 && row.size > 0 && !row.is_inline && ctx.t.format().has(Feature::data_pending))
        row.flags |= InodeFlags::kOverwriting;
    if (op.release || next == wire::NextWrites::none) {
        row.flags &= ~InodeFlags::kOverwriting;
        remove_overwriter(ctx.t, row.ino, ctx.session);
    } else if (row.has(InodeFlags::kOverwriting) && (!op.appends || announces_ahead) &&
               !row.is_inline) {
        add_overwriter(ctx.t, row.ino, ctx.session);
    }
}

}  // namespace

static Reply commit_write(OpContext& ctx, const wire::CommitWriteT& op) {
    InodeRow row;
    if (Errc e = load_regular(ctx.t, InodeId{op.ino}, &row); e != Errc::ok) return reply_error(e);
    std::optional<GrowerRow> grower = ctx.t.growers.load(row.ino);
    GrowerRow* mine = grower && grower->session == ctx.session ? &*grower : nullptr;
    if (Errc e = check(op, row, mine); e != Errc::ok) return reply_error(e, row);
    if (op.cut && !row.is_inline) {
        const Errc e = can_cut(ctx.t, row, std::max(row.size, op.size));
        if (e != Errc::ok) return reply_error(e);
    }
    const auto written = written_chunks(ctx, op);
    // All members have lost what it stands for, and the chunk has gone on without.
    for (const auto& [chunk, by_client] : written) {
        if (by_client->since() < chunk.went_on.value) return reply_error(Errc::io, row);
    }

    count_change(ctx.t, op, row);
    if (op.moved_out && row.is_inline) {
        set_inline(ctx.t, row, ctx.t.inline_data.load(row.ino).size(), View());
        row.is_inline = false;
    }
    for (const auto& [chunk, by_client] : written) {
        // Others have a frozen chunk too, and its writer has no say any more.
        const std::optional<MapRow> map = ctx.t.map.load(row.ino, chunk.index);
        if (map && map->chunk == chunk.id && !is_frozen(ctx.t, *map, chunk))
            note_reached(ctx, chunk, from_wire(&by_client->reached()));
        const auto at = static_cast<size_t>(by_client - op.written.data());
        const uint32_t said = at < op.blocks.size() ? op.blocks[at] : UINT32_MAX;
        set_blocks(ctx.t, row, chunk.index, chunk.id, std::min<uint32_t>(said, kBlocksPerChunk));
        infer_reservation(ctx.t, row, chunk.index, said);
    }
    set_size(ctx.t, row, std::max(row.size, op.size));
    if (op.cut && mine != nullptr && !row.is_inline) {
        cut_data(ctx, row, row.size);
        ++row.truncate_generation;
    }
    const wire::NextWrites next = next_writes(ctx.t, op, row);
    if (mine != nullptr && (op.release || next == wire::NextWrites::none)) {
        // Giving the lease back in the middle of a move-out leaves chunks that nobody may see.
        if (row.is_inline && mine->moving_out) {
            cut_tail(ctx, row);
        } else {
            ctx.t.growers.remove(row.ino);
        }
    } else if (mine != nullptr && mine->moving_out && !row.is_inline) {
        ctx.t.growers.save({row.ino, ctx.session, false});
    }
    // Holders of partial leases commit in any order, and only the grower knows the file's end.
    const bool partial = op.partial_lease && ctx.t.format().has(Feature::partial_leases);
    const bool overtaken =
        partial && FileTime(op.mtime) < row.mtime && row.mtime <= FileTime::of(ctx.now_ns);
    if (op.mtime != 0 && !overtaken)
        row.mtime = std::min(FileTime(op.mtime), FileTime::of(ctx.now_ns));
    if (op.mtime != 0) drop_capability(ctx, row);
    if (op.clear_suid) row.mode = without_set_id(row.mode, true);
    if (!partial || mine != nullptr) {
        row.flags &= ~InodeFlags::kIncomplete;
        if (op.incomplete) row.flags |= InodeFlags::kIncomplete;
    }
    track_overwrites(ctx, op, row);
    if (!op.data_pending) row.flags &= ~InodeFlags::kDataPending;
    set_gathered(ctx, op.attrs.get(), row);
    touch_since(row, op.ctime_ns, ctx.now_ns);
    ctx.t.inodes.update(row);
    Reply reply = reply_attr(row);
    reply.next_writes = next;
    return reply;
}

const MutationRules kCommitWrite = {
    .apply = [](OpContext& ctx, const auto& op) { return commit_write(ctx, *op.AsCommitWrite()); },
    .grows = never_grows,
    .too_long =
        [](const auto& any) {
            const wire::CommitWriteT& op = *any.AsCommitWrite();
            return std::max(op.written.size(), op.blocks.size()) > kMaxWrittenPerCommit &&
                   !planted_bug("ns.commands_unbounded");
        },
};

}  // namespace lumeofs::metad

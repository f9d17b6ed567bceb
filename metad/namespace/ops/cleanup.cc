// SPDX-License-Identifier: Apache-2.0
// Long clean-ups in steps of bounded size [40]: hidden ranges of maps, xattrs of dead inodes,
// growers of ended sessions, the trash, the change log, the rows of removed snapshots. The first
// count of the usage of owners, that of holes and the index of chunk users advance here too.
#include <algorithm>

#include "metad/namespace/apply/replies.h"
#include "metad/namespace/changes/changes.h"
#include "metad/namespace/files/file_data.h"
#include "metad/namespace/ops/op.h"
#include "metad/namespace/reads/state_reads.h"

namespace lumeofs::metad {

namespace {

constexpr uint32_t kRowsAtOnce = 256;

uint64_t room(const OpContext& ctx) {
    return kMaxRowsPerCommand - std::min<uint64_t>(ctx.rows_used(), kMaxRowsPerCommand);
}

// True when the entry is done with.
bool clean_map(OpContext& ctx, const CleanupRow& entry) {
    std::optional<InodeRow> inode = ctx.t.inodes.load_any(entry.ino);
    uint64_t dropped = 0;
    bool done = false;
    while (!done && room(ctx) > 2 * kRowsPerChunkDropMax) {
        const std::vector<MapRow> rows =
            ctx.t.map.range(entry.ino, entry.first, entry.last, entry.stamp, kRowsAtOnce);
        for (const MapRow& map : rows) {
            if (room(ctx) <= 2 * kRowsPerChunkDropMax) break;
            drop_map_row(ctx, map);
            ++dropped;
        }
        done = rows.empty();
    }
    if (inode && (dropped > 0 || done)) {
        inode->chunks -= dropped;
        if (done) --inode->dead_ranges;
        ctx.t.inodes.update(*inode);
    }
    return done;
}

bool clean_xattrs(OpContext& ctx, const CleanupRow& entry) {
    const std::vector<std::string> names =
        ctx.t.xattrs.names(entry.ino, static_cast<uint32_t>(room(ctx) / 2));
    for (const std::string& name : names) ctx.t.xattrs.remove(entry.ino, name);
    return ctx.t.xattrs.names(entry.ino, 1).empty();
}

std::optional<TrashRow> next_to_purge(Tables& t, const wire::ApplyCleanupT& op, Nanos now) {
    const std::optional<TrashRow> due = t.trash.next_due();
    if (!due || due->until <= (op.trash_time_ns != 0 ? op.trash_time_ns : now)) return due;
    const bool is_too_large = op.trash_bytes >= 0 && t.tree.below(kTrashAccount).bytes >
                                                         static_cast<uint64_t>(op.trash_bytes);
    if (is_too_large || op.young_before != 0) {
        const auto young =
            t.trash.oldest_young(is_too_large ? TrashTable::kEnd : op.young_before, 1);
        if (!young.empty()) return young.front();
    }
    const std::vector<TrashRow> oldest =
        t.trash.oldest_first(0, is_too_large ? TrashTable::kEnd : op.trash_before, 1);
    return oldest.empty() ? std::nullopt : std::optional(oldest.front());
}

void clean_trash(OpContext& ctx, const wire::ApplyCleanupT& op) {
    for (uint32_t i = 0; i < kPurgedPerCommand && room(ctx) > kRowsPerFreeMax; ++i) {
        const std::optional<TrashRow> entry = next_to_purge(ctx.t, op, ctx.now_ns);
        if (!entry) return;
        purge_entry(ctx, *entry);
    }
}

void clean_history(OpContext& ctx) {
    for (uint32_t rows = 0; rows < kPurgedPerCommand && room(ctx) > 2 * kRowsPerChunkDropMax;
         ++rows) {
        if (ctx.t.snapshots.removed().empty()) return;
        const uint64_t snapshot = *ctx.t.snapshots.removed().begin();
        const History::Step step = ctx.t.history.hand_on(snapshot);
        if (step.released) drop_chunk_reference(ctx, step.released);
        if (!step.found) ctx.t.snapshots.forget(snapshot);
    }
}

// Each owner may need a row for its usage, and one for a soft limit that it passes.
bool count_owners(OpContext& ctx) {
    if (ctx.t.tree.accounting() != Accounting::counting ||
        room(ctx) < 2 * (TreeTable::kOwnersPerCount + 2))
        return false;
    ctx.t.tree.count_owners();
    return true;
}

bool has_uncounted_holes(Tables& t) {
    return !t.tree.has_counted_holes() && t.format().has(Feature::stored_sums);
}

// Each sparse file may end the grace periods of its owners and directories.
bool count_holes(OpContext& ctx) {
    if (!has_uncounted_holes(ctx.t) || room(ctx) < 8 * TreeTable::kSparseFilesPerCount)
        return false;
    ctx.t.tree.count_holes();
    return true;
}

}  // namespace

bool has_cleanup(Tables& t, const wire::ApplyCleanupT& op, Nanos now) {
    return t.cleanup.first() || t.sessions.next_ending({}) || !t.snapshots.removed().empty() ||
           t.tree.accounting() == Accounting::counting || t.chunk_users.indexed_to() ||
           t.holdings.built_to() || has_uncounted_holes(t) || next_to_purge(t, op, now) ||
           has_changes_to_drop(t, op, now);
}

Reply cleanup(OpContext& ctx, const wire::ApplyCleanupT& op) {
    if (const std::optional<CleanupRow> entry = ctx.t.cleanup.first()) {
        const bool done = entry->kind == CleanupKind::map_range ? clean_map(ctx, *entry)
                                                                : clean_xattrs(ctx, *entry);
        if (done) ctx.t.cleanup.remove(entry->number);
    } else {
        // One whose tails cannot be cut yet does not hold up those after it.
        for (auto session = ctx.t.sessions.next_ending({}); session && ctx.rows_used() == 0;
             session = ctx.t.sessions.next_ending(*session)) {
            if (cut_growers_of(ctx, *session)) ctx.t.sessions.remove(*session);
        }
    }
    clean_history(ctx);
    clean_trash(ctx, op);
    const bool dropped = drop_changes(ctx.t, op, ctx.now_ns);
    const bool counted = count_owners(ctx) || count_holes(ctx);
    const std::optional<Piece> indexed = ctx.t.chunk_users.indexed_to();
    if (indexed) ctx.t.chunk_users.index_after(*indexed);
    const std::optional<ChunkId> built = ctx.t.holdings.built_to();
    if (built) ctx.t.chunks.build_holdings(*built);
    Reply reply;
    reply.more = (ctx.rows_used() > 0 || dropped || counted || built || indexed) &&
                 has_cleanup(ctx.t, op, ctx.now_ns);
    return reply;
}

}  // namespace lumeofs::metad

// SPDX-License-Identifier: Apache-2.0
#include "metad/namespace/placement/due_queue.h"

#include <algorithm>

#include "metad/namespace/apply/replies.h"
#include "metad/namespace/ops/op.h"
#include "metad/namespace/placement/crowding_index.h"

namespace lumeofs::metad {
namespace {

constexpr uint32_t kWalkedPerCommand = 256;  // entries and chunks
constexpr uint32_t kWalkedPerPage = 64;
constexpr uint32_t kWalkedInPassing = 4;  // chunks of a file, without a walk of its own
constexpr int kLevelsFollowed = 64;       // towards the root

void mark_due(Tables& t, const ChunkRow& chunk, Due reason) {
    const std::optional<DueRow> old = t.due.load(chunk.id);
    // A move stays part of the reported progress until it is confirmed.
    if (old && awaits_class(old->reason) && reason < Due::moving)
        reason = old->reason == Due::class_space ? Due::moving : old->reason;
    t.due.replace(old, {chunk.id, reason, 0, 0, t.state.applied, chunk.storage_class});
}

// True only where that is cheap to tell. The planner decides the rest.
bool plainly_matches_policy(Tables& t, const ChunkRow& chunk) {
    if (chunk.references != 1 ||
        t.map.load(chunk.owner, chunk.index).value_or(MapRow()).chunk != chunk.id)
        return false;
    const Policy policy = policy_of(t, chunk.owner);
    if (chunk.is_coded()) return !chunk.family && chunk.storage_class == policy.final_class();
    // The trash gives way when its class fills up.
    if (chunk.storage_class && chunk.storage_class != kHdd &&
        t.inodes.load_any(chunk.owner).value_or(InodeRow()).has(InodeFlags::kTrashed))
        return false;
    const bool is_hot = chunk.wanted == policy.replicas && chunk.storage_class == policy.hot_class;
    if (chunk.reached.sequence != 0) return is_hot && !policy.has_cold_stage();
    // The nameless holder of spares does not have the policy that they were made for.
    return is_hot || t.inodes.load_any(chunk.owner).value_or(InodeRow()).nlink == 0;
}

void compare_with_policy(Tables& t, ChunkId id) {
    const std::optional<ChunkRow> chunk = t.chunks.load(id);
    if (chunk && (!plainly_matches_policy(t, *chunk) || t.due.load(id)))
        mark_due(t, *chunk, Due::changed);
}

void queue_chunk(Tables& t, ChunkId id, ChangeNotes::Kind kind) {
    const std::optional<ChunkRow> chunk = t.chunks.load(id);
    if (!chunk) return;
    if (kind == ChangeNotes::Kind::written) {
        if (plainly_matches_policy(t, *chunk)) return;
        // An entry that waits for its time is postponed when that comes, not at every write.
        const std::optional<DueRow> entry = t.due.load(id);
        const bool is_hot = chunk->storage_class == policy_of(t, chunk->owner).hot_class;
        if (!entry || !((is_timed(entry->reason) && is_hot) || awaits_class(entry->reason)))
            mark_due(t, *chunk, Due::changed);
    } else if (kind == ChangeNotes::Kind::reclassified) {
        mark_due(t, *chunk, chunk->storage_class ? Due::moving : Due::changed);
    } else if (chunk->storage_class && chunk->reached.sequence != 0) {
        mark_due(t, *chunk, Due::checking);
    } else {
        compare_with_policy(t, id);
    }
}

// Its live chunks and those of its snapshots. Returns their number, and saves an unfinished walk.
uint32_t walk_file(Tables& t, DueWalk walk, uint32_t limit) {
    std::vector<ChunkId> chunks;
    const DueWalk from = walk;
    t.late.select(
        "SELECT idx, died, chunk FROM old_map WHERE ino=?1 AND (idx, died)>(?2, ?3)"
        " ORDER BY idx, died LIMIT ?4",
        [&](const Statement::Cursor& row) {
            walk.position = row.u64(0);
            walk.died = row.u64(1);
            chunks.push_back(row.id<ChunkId>(2));
        },
        from.ino,
        from.position,
        from.died,
        limit);
    const bool has_more_old = chunks.size() == limit;
    const auto last = static_cast<uint32_t>(has_more_old ? walk.position : UINT32_MAX);
    const auto live =
        t.map.range(from.ino, static_cast<uint32_t>(from.position), last, INT64_MAX, limit);
    for (const MapRow& map : live) chunks.push_back(map.chunk);
    if (live.size() == limit) walk = {from.ino, from.stamp, live.back().index, 0};
    if (has_more_old || live.size() == limit) t.due.save_walk(walk);
    for (const ChunkId id : chunks) compare_with_policy(t, id);
    return static_cast<uint32_t>(chunks.size());
}

uint32_t begin_walk(Tables& t, const InodeRow& row) {
    if (row.is_dir()) t.due.save_walk({row.ino, t.state.applied});
    return row.is_regular() ? walk_file(t, {row.ino, t.state.applied}, kWalkedInPassing) : 0;
}

uint32_t walk_directory(Tables& t, DueWalk walk) {
    const auto entries = t.dentries.page(walk.ino, walk.position, kWalkedPerPage, true);
    uint32_t work = 0;
    for (const DentryTable::Entry& entry : entries) {
        walk.position = entry.dentry.cookie;
        work += std::max(1u, entry.inode ? begin_walk(t, *entry.inode) : 0);
    }
    if (entries.size() == kWalkedPerPage) t.due.save_walk(walk);
    return work;
}

// True if in doubt.
bool is_being_walked(Tables& t, InodeId dir) {
    for (int level = 0; level < kLevelsFollowed && !t.due.has_walk(dir); ++level) {
        if (dir == kRootInode) return false;
        dir = t.inodes.load_any(dir).value_or(InodeRow()).parent;
    }
    return true;
}

// The newest first, so that a new policy does not wait for an older walk.
void walk_trees(Tables& t) {
    for (uint32_t work = 0; work < kWalkedPerCommand; ++work) {
        const std::optional<DueWalk> walk = t.due.newest_walk();
        if (!walk) return;
        t.due.end_walk(walk->ino);
        const bool is_dir = t.inodes.load_any(walk->ino).value_or(InodeRow()).is_dir();
        work += is_dir ? walk_directory(t, *walk) : walk_file(t, *walk, kWalkedPerPage);
    }
}

void walk_node(Tables& t, NodeId node, ChunkId after) {
    std::vector<ChunkRow> rows = t.chunks.page_of_node(node, after, kWalkedPerPage);
    std::optional<ChunkId> last;
    if (rows.size() == kWalkedPerPage) last = rows.back().id;
    const auto stripes =
        t.stripes.of_node(node, after, last.value_or(ChunkId{UINT64_MAX}), kWalkedPerPage);
    if (stripes.size() == kWalkedPerPage) last = stripes.back();
    for (const ChunkId id : stripes) {
        if (auto row = t.chunks.load(t.stripes.load(id).value_or(StripeRow()).chunk))
            rows.push_back(std::move(*row));
    }
    for (const ChunkRow& row : rows) {
        if (row.storage_class) mark_due(t, row, Due::checking);
    }
    t.due.advance_node_walk(node, last);
}

// One step over the chunks from before the queue.
void walk_older_chunks(Tables& t, ChunkId after) {
    const std::vector<ChunkRow> rows = t.chunks.page(after, kWalkedPerCommand);
    t.tally.set_counted_to(rows.size() < kWalkedPerCommand ? std::nullopt
                                                           : std::optional(rows.back().id));
    for (const ChunkRow& row : rows) {
        t.tally.add(row.id, row.copies_wanted(), 1);
        if (t.rules.has_policies()) compare_with_policy(t, row.id);
    }
}

}  // namespace

CommandStart begin_noting(Tables& t) {
    t.due.notes.chunks.clear();
    t.due.notes.inodes.clear();
    t.due.notes.resized.clear();
    t.due.notes.placed.clear();
    return {t.state.cluster, t.late.exist()};
}

void queue_noted(Tables& t, const CommandStart& start) {
    if (!t.late.exist()) return;
    update_crowding(t);
    if (!start.has_queue) return walk_older_chunks(t, {});
    const bool has_policies = t.rules.has_policies();
    if (has_policies && (t.state.cluster.default_replicas != start.cluster.default_replicas ||
                         t.state.cluster.min_write_replicas != start.cluster.min_write_replicas))
        t.due.save_walk({kRootInode, t.state.applied});
    const ChangeNotes& notes = t.due.notes;
    if (notes.chunks.empty() && notes.inodes.empty() && notes.resized.empty()) return;
    const bool is_walking = t.due.newest_walk().has_value();
    for (const auto& [ino, old_parent] : notes.inodes) {
        // During a walk, an inode may move from its unvisited part to the visited one.
        if (old_parent && !(is_walking && is_being_walked(t, old_parent)) &&
            policy_of(t, old_parent) == policy_of(t, ino))
            continue;
        const std::optional<InodeRow> row = t.inodes.load_any(ino);
        if (row && (has_policies || !row->has(InodeFlags::kTrashed))) begin_walk(t, *row);
    }
    if (!has_policies && !is_walking) return;
    for (const auto& [chunk, kind] : notes.chunks) queue_chunk(t, chunk, kind);
    // A longer chunk may be worth coding, and a full one becomes cold sooner.
    for (const ChangeNotes::Resize& size : notes.resized) {
        if (!policy_of(t, size.ino).is_coded()) continue;
        const auto end = t.map.load(size.ino, static_cast<uint32_t>(size.from / kChunkSize));
        if (end && (size.to / kChunkSize > end->index || !t.due.load(end->chunk)))
            compare_with_policy(t, end->chunk);
    }
}

wire::MetaReplyT update_due(Tables& t, const wire::ApplyDueT& op) {
    for (const wire::DueVerdict& verdict : op.verdicts) {
        if (verdict.reason() >= kDueReasons) continue;
        const ChunkId id{verdict.chunk()};
        const auto reason = static_cast<Due>(verdict.reason());
        if (verdict.stamp() == 0) {
            // The leader knows that no copy has to move, so an earlier reason is dropped.
            if (reason == Due::checking) t.due.replace(t.due.load(id), {id, Due::none});
            if (const auto chunk = t.chunks.load(id)) mark_due(t, *chunk, reason);
        } else if (const auto old = t.due.load(id); old && old->stamp == verdict.stamp()) {
            t.due.replace(
                old,
                {id, reason, verdict.at_ns(), verdict.misplaced(), old->stamp, old->storage_class});
        }
    }
    for (const wire::ClassLayout& one : op.layouts)
        t.due.set_layout(NodeId{one.node()}, one.layout());
    if (op.walk) {
        walk_trees(t);
        walk_crowding(t);
        if (const auto node = t.due.node_walk()) walk_node(t, node->first, node->second);
        if (const auto counted = t.tally.counted_to()) walk_older_chunks(t, *counted);
    }
    return reply_changes(1);
}

std::optional<DueRow> DueReads::due_chunk(ChunkId chunk) { return tables().due.load(chunk); }
std::vector<DueRow> DueReads::due_chunks(const DueRow& after, Nanos until, uint32_t limit) {
    return tables().due.page(after, until, limit);
}
DueCounts DueReads::due_counts() { return tables().due.counts(); }
bool DueReads::has_due_queue() {
    return tables().format().has(Feature::due_queue) && tables().chunk_users.is_complete();
}
bool DueReads::has_tree_walks() { return tables().due.newest_walk().has_value(); }
bool DueReads::can_walk() {
    return has_tree_walks() || tables().due.node_walk() || tables().tally.counted_to() ||
           crowding().walked_to;
}
std::map<NodeId, uint64_t> DueReads::class_layouts() { return tables().due.layouts(); }
std::optional<size_t> DueReads::fewest_copies_wanted() { return tables().tally.fewest(); }
size_t DueReads::most_copies_wanted() { return tables().tally.most(); }
CrowdingSummary DueReads::crowding() { return tables().crowding.summary(); }
std::vector<ChunkId> DueReads::spreadable_chunks(ChunkId after, uint32_t limit) {
    return tables().crowding.spreadable(after, limit);
}

std::optional<DueReads::FormerFile> DueReads::former_file(InodeId ino) {
    Tables& t = tables();
    const auto file = t.history.version(ino, t.state.applied);
    auto at = file;
    for (int level = 0; at && level < kLevelsFollowed; ++level) {
        if (at->died == History::kNever)
            return FormerFile{policy_of(t, at->row.ino), file->row.ctime_ns};
        at = t.history.version(at->row.parent, t.state.applied);
    }
    return std::nullopt;
}

}  // namespace lumeofs::metad

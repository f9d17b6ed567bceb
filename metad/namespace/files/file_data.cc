// SPDX-License-Identifier: Apache-2.0
#include "metad/namespace/files/file_data.h"

#include <algorithm>

#include "common/base/planted_bug.h"
#include "common/wire/chunk_state.h"
#include "metad/namespace/apply/replies.h"
#include "metad/namespace/retention/freed_rules.h"

namespace lumeofs::metad {

namespace {

constexpr size_t kTruncationsRemembered = 4096;

// The marks that still count once the chunk is cut at `offset`: a member below an older epoch takes
// the smallest mark above its own, which is the new one if the older is not smaller.
std::vector<ShrinkMark> marks_before(const ChunkRow& chunk, uint64_t offset) {
    std::vector<ShrinkMark> kept;
    for (const ShrinkMark& mark : chunk.marks) {
        if (mark.truncate_to < offset) kept.push_back(mark);
    }
    return kept;
}

bool has_origin(Tables& t, const MapRow& map) {
    const std::optional<ChunkRow> chunk = t.chunks.load(map.chunk);
    return chunk && chunk->origin;
}

}  // namespace

bool is_frozen(Tables& t, const MapRow& map, const ChunkRow& chunk) {
    if (chunk.is_coded()) return true;
    if (t.history.cover(map.ino, map.born) != 0 && !planted_bug("ns.covered_is_written"))
        return true;
    return chunk.references > 1 && !planted_bug("ns.shared_is_written");
}

bool is_writable(Tables& t, const MapRow& map, const ChunkRow& chunk) {
    return rules_of(static_cast<wire::ChunkState>(chunk.state)).takes_writes &&
           map.valid_to == kChunkSize && !is_frozen(t, map, chunk);
}

bool can_mark(const ChunkRow& chunk, uint64_t offset) {
    return marks_before(chunk, offset).size() < kMaxShrinkMarks;
}

void mark_chunk(OpContext& ctx, const MapRow& map, uint64_t offset) {
    const std::optional<ChunkRow> before = ctx.t.chunks.load(map.chunk);
    if (!before) return ctx.t.complain("a map row names a chunk that is not there");
    MapRow cut = map;
    cut.valid_to = std::min(map.valid_to, offset);
    // An adoption only hides appended data, so that newer metadata can still be restored.
    if (ctx.t.directives.has(wire::DirectiveKind::adoption, {}) &&
        ctx.t.format().has(Feature::chunk_relinking))
        return replace_map_row(ctx, map, cut);
    // Only our view of the bytes ends here [42 layouts and sharing].
    if (is_frozen(ctx.t, map, *before) && !planted_bug("ns.frozen_is_marked"))
        return replace_map_row(ctx, map, cut);
    ChunkRow after = *before;
    after.marks = marks_before(*before, cut.valid_to);
    after.epoch = ctx.t.state.epoch_after(before->epoch);
    // A copy that is under way must fail [1 copy misses overwrites].
    after.state = static_cast<uint8_t>(wire::ChunkState::open);
    if (cut.valid_to < kChunkSize || !planted_bug("ns.opened_without_mark"))
        after.marks.push_back({after.epoch, cut.valid_to});
    after.origin_to = std::min(after.origin_to, cut.valid_to);
    after.owner = map.ino;
    after.index = map.index;
    after.kept = 0;
    ctx.t.chunks.update(*before, after);
    cut.valid_to = kChunkSize;
    replace_map_row(ctx, map, cut);
}

void add_reference(OpContext& ctx, const MapRow& map) {
    const std::optional<ChunkRow> before = ctx.t.chunks.load(map.chunk);
    if (!before) return ctx.t.complain("a map row names a chunk that is not there");
    ChunkRow after = *before;
    ++after.references;
    // The members need not hear of it: nobody has the right to write.
    if (after.state == static_cast<uint8_t>(wire::ChunkState::open))
        after.state = static_cast<uint8_t>(wire::ChunkState::sealed);
    after.kept = std::max(after.kept, std::min(map.valid_to, map.blocks * kBlockSize));
    ctx.t.chunks.update(*before, after);
}

void drop_chunk_reference(OpContext& ctx, ChunkId id) {
    const std::optional<ChunkRow> chunk = ctx.t.chunks.load(id);
    if (!chunk) return ctx.t.complain("a map row names a chunk that is not there");
    if (chunk->references > 1) {
        ChunkRow after = *chunk;
        --after.references;
        ctx.t.chunks.update(*chunk, after);
        return;
    }
    ctx.t.chunks.remove(*chunk);
    if (chunk->stripe) drop_stripe(ctx.t, *chunk->stripe);
    // Restored metadata cannot tell what became of a chunk that it knows as unwritten. Its replicas
    // stay as unknown ones, so that undoing the restore finds them.
    if (ctx.t.format().has(Feature::chunk_relinking) && chunk->reached.sequence == 0 &&
        !chunk->origin && !chunk->stripe && is_of_lost_history(ctx.t, id))
        return;
    std::vector<NodeId> holders = chunk->members;
    if (chunk->joiner) holders.push_back(chunk->joiner);
    holders.insert(holders.end(), chunk->absent.begin(), chunk->absent.end());
    for (NodeId node : holders) ctx.t.garbage.insert({node, id, chunk->epoch});
    if (chunk->origin) drop_chunk_reference(ctx, chunk->origin);
}

void replace_map_row(OpContext& ctx, const MapRow& before, MapRow after) {
    if (after.chunk == before.chunk && after.valid_to == before.valid_to) return;
    if (ctx.t.history.keep_piece(before)) add_reference(ctx, before);
    after.born = ctx.index;
    ctx.t.map.save(after);
    if (after.chunk != before.chunk) drop_chunk_reference(ctx, before.chunk);
}

uint64_t bytes_below(uint64_t size, uint32_t index) {
    const uint64_t start = uint64_t{index} * kChunkSize;
    return size <= start ? 0 : std::min(size - start, kChunkSize);
}

void drop_map_row(OpContext& ctx, const MapRow& row) {
    if (ctx.t.history.keep_piece(row)) add_reference(ctx, row);
    ctx.t.map.remove(row.ino, row.index);
    drop_chunk_reference(ctx, row.chunk);
}

void drop_range(OpContext& ctx, InodeRow& row, uint64_t first, uint64_t last) {
    if (row.chunks == 0 || first > kLastChunkIndex) return;
    const auto from = static_cast<uint32_t>(first);
    const auto to = static_cast<uint32_t>(std::min<uint64_t>(last, kLastChunkIndex));
    uint32_t next = 0;  // rows that are hidden already do not count, they have their clean-up
    const std::vector<MapRow> rows = live_range(ctx.t, row, from, to, kDirectDropMax + 1, &next);
    const auto counts_twice = [&](const MapRow& map) { return has_origin(ctx.t, map); };
    const bool few = next == 0 && rows.size() <= kDirectDropMax;
    if (few && (rows.size() <= kDirectDropMax / 2 || std::ranges::none_of(rows, counts_twice))) {
        for (const MapRow& map : rows) {
            drop_map_row(ctx, map);
            row.blocks -= map.blocks;
        }
        row.chunks -= rows.size();
        return;
    }
    if (to == kLastChunkIndex && from <= row.chunks / 2) {  // fewer rows stay than go
        row.blocks = from == 0 ? 0 : ctx.t.map.live_blocks(row.ino, 0, from - 1);
    } else {
        row.blocks -= ctx.t.map.live_blocks(row.ino, from, to);
    }
    ctx.t.cleanup.insert(
        {++ctx.t.state.cleanup_counter, CleanupKind::map_range, row.ino, from, to, ctx.index});
    ++row.dead_ranges;
}

Errc can_cut(Tables& t, const InodeRow& row, uint64_t size) {
    const uint64_t offset = size % kChunkSize;
    const uint64_t index = size / kChunkSize;
    if (offset == 0 || index > kLastChunkIndex || row.chunks == 0) return Errc::ok;
    const std::optional<MapRow> map = live_map(t, row, static_cast<uint32_t>(index));
    if (!map) return Errc::ok;
    const std::optional<ChunkRow> chunk = t.chunks.load(map->chunk);
    if (!chunk || is_frozen(t, *map, *chunk)) return Errc::ok;
    return can_mark(*chunk, std::min(offset, map->valid_to)) ? Errc::ok : Errc::busy;
}

void cut_data(OpContext& ctx, InodeRow& row, uint64_t size) {
    const uint64_t offset = size % kChunkSize;
    const uint64_t index = size / kChunkSize;
    row.end_reservation();
    if (row.chunks == 0 || index > kLastChunkIndex) return;
    if (offset != 0) {
        const std::optional<MapRow> map = live_map(ctx.t, row, static_cast<uint32_t>(index));
        if (map) mark_chunk(ctx, *map, offset);
        std::set<ChunkId>& truncated = ctx.t.truncated;
        if (truncated.size() >= kTruncationsRemembered) truncated.erase(truncated.begin());
        if (map) truncated.insert(map->chunk);
        const auto left = static_cast<uint32_t>((offset + kBlockSize - 1) / kBlockSize);
        if (map && map->blocks > left) set_blocks(ctx.t, row, map->index, map->chunk, left);
    }
    drop_range(ctx, row, offset == 0 ? index : index + 1, kLastChunkIndex);
}

std::optional<GrowerRow> foreign_grower(Tables& t, InodeId ino, SessionId session) {
    std::optional<GrowerRow> grower = t.growers.load(ino);
    if (grower && grower->session == session) return std::nullopt;
    return grower;
}

Errc can_cut_tail(Tables& t, const InodeRow& row) {
    return row.is_inline ? Errc::ok : can_cut(t, row, row.size);
}

void cut_tail(OpContext& ctx, InodeRow& row) {
    ctx.t.growers.remove(row.ino);
    cut_data(ctx, row, row.is_inline ? 0 : row.size);
    // A size commit that is still on its way must not bring the tail back [17 late size commit].
    ++row.truncate_generation;
}

bool tail_uncut(Tables& t, InodeId ino) {
    const std::optional<GrowerRow> grower = t.growers.load(ino);
    if (!grower) return false;
    const uint32_t state = t.sessions.state(grower->session);
    return state != kSessionLive && state != kSessionFenced;
}

void count_data_change(Tables& t, InodeRow& row) {
    row.flags &= ~(InodeFlags::kRecoveryCopy | InodeFlags::kLostData);
    if (row.is_regular() && t.format().has(Feature::data_versions)) ++row.data_version;
}

void cut_behind_end(OpContext& ctx, const ChunkRow& chunk) {
    const std::optional<InodeRow> owner = ctx.t.inodes.load_any(chunk.owner);
    const std::optional<MapRow> map = owner ? live_map(ctx.t, *owner, chunk.index) : std::nullopt;
    if (!map || map->chunk != chunk.id) return;
    const uint64_t length = bytes_below(owner->size, chunk.index);
    if (length < kChunkSize && can_mark(chunk, length)) mark_chunk(ctx, *map, length);
}

void set_size(Tables& t, InodeRow& row, uint64_t size) {
    if (row.is_regular()) t.state.totals.bytes += size - row.size;
    row.size = size;
}

void set_blocks(Tables& t, InodeRow& row, uint32_t index, ChunkId chunk, uint32_t blocks) {
    std::optional<MapRow> map = live_map(t, row, index);
    if (!map || map->chunk != chunk || map->blocks == blocks) return;
    row.blocks += uint64_t{blocks} - map->blocks;
    map->blocks = blocks;
    t.map.save(*map);
}

void set_inline(Tables& t, const InodeRow& row, uint64_t old_bytes, View data) {
    t.state.totals.inline_bytes += data.size() - old_bytes;
    t.inline_data.save(row.ino, data);
}

void free_inode(OpContext& ctx, InodeRow row) {
    if (ctx.t.trash.keeps(row.ino)) {
        row.flags |= InodeFlags::kTrashed;
        return ctx.t.inodes.update(row);
    }
    if (row.has(InodeFlags::kRule)) remove_rule(ctx.t, row.ino);
    drop_range(ctx, row, 0, kLastChunkIndex);
    if (row.is_inline || row.is_symlink()) {
        const uint64_t bytes = ctx.t.inline_data.load(row.ino).size();
        if (bytes > 0) set_inline(ctx.t, row, bytes, View());
    }
    const std::vector<std::string> names = ctx.t.xattrs.names(row.ino, kDirectDropMax + 1);
    if (names.size() <= kDirectDropMax) {
        for (const std::string& name : names) ctx.t.xattrs.remove(row.ino, name);
    } else {
        ctx.t.cleanup.insert(
            {++ctx.t.state.cleanup_counter, CleanupKind::xattrs, row.ino, 0, 0, ctx.index});
    }
    if (row.is_regular()) ctx.t.growers.remove(row.ino);
    set_size(ctx.t, row, 0);
    ctx.t.inodes.remove(row.ino);
    --ctx.t.state.totals.inodes;
}

wire::ChunkGrantT make_grant(Tables& t,
                             const InodeRow& row,
                             const MapRow& map,
                             const ChunkRow& chunk,
                             SessionId session,
                             bool writable,
                             bool is_grower) {
    wire::ChunkGrantT grant = grant_of(chunk);
    grant.index = map.index;
    grant.ino = row.ino.value;
    grant.session = session.value;
    grant.valid_to = map.valid_to;
    grant.blocks = map.blocks;
    if (writable && is_writable(t, map, chunk)) {
        grant.write_limit = is_grower ? kChunkSize : bytes_below(row.size, map.index);
    }
    return grant;
}

}  // namespace lumeofs::metad

// SPDX-License-Identifier: Apache-2.0
// Chunks for a range of a file, and the right to grow it; inline data begins to move out.
//
// THE DOOR: nothing else makes a piece writable (I17). A hole gets a new chunk. A frozen chunk is
// replaced by a new one that has it as its origin, which the chunkds copy. A chunk that is sealed,
// or longer than its map row shows, gets a new epoch with a mark.
#include <algorithm>

#include "common/base/planted_bug.h"
#include "metad/namespace/apply/replies.h"
#include "metad/namespace/files/file_data.h"
#include "metad/namespace/files/names.h"
#include "metad/namespace/files/spare_chunks.h"
#include "metad/namespace/ops/mutations.h"
#include "metad/namespace/quotas/quotas.h"
#include "metad/namespace/reads/state_reads.h"

namespace lumeofs::metad {

namespace {

bool valid_members(const std::vector<uint64_t>& members) {
    if (members.empty() || members.size() > kMaxReplicas) return false;
    for (size_t i = 0; i < members.size(); ++i) {
        if (members[i] == 0) return false;
        if (std::find(members.begin(),
                      members.begin() + static_cast<std::ptrdiff_t>(i),
                      members[i]) != members.begin() + static_cast<std::ptrdiff_t>(i)) {
            return false;
        }
    }
    return true;
}

const wire::PlacementT* placement_for(const OpContext& ctx, uint32_t index) {
    for (const auto& placement : ctx.logged ? ctx.logged->placements : ctx.command->placements) {
        if (placement->index == index && valid_members(placement->members)) return placement.get();
    }
    return nullptr;
}

// recall: the leader looked at another map than this one. busy: no room for another mark.
Errc can_open(OpContext& ctx, const InodeRow& row, uint32_t index, bool cut_first) {
    const bool cut_off = cut_first && (row.is_inline || bytes_below(row.size, index) == 0);
    const std::optional<MapRow> map = cut_off ? std::nullopt : live_map(ctx.t, row, index);
    const std::optional<ChunkRow> chunk = map ? ctx.t.chunks.load(map->chunk) : std::nullopt;
    if (map && !chunk) return Errc::io;
    if (!map || is_frozen(ctx.t, *map, *chunk))
        return placement_for(ctx, index) != nullptr ? Errc::ok : Errc::recall;
    const bool opens = is_writable(ctx.t, *map, *chunk) || can_mark(*chunk, map->valid_to);
    return opens ? Errc::ok : Errc::busy;
}

struct Plan {
    std::optional<GrowerRow> grower;  // our own
    bool cut_first = false;
    bool begins_move_out = false;
    bool becomes_chunked = false;  // was inline, without a byte
    bool grows = false;
    bool uses_spares = false;
    uint64_t reserved_end = 0;
};

Errc make_plan(OpContext& ctx, const wire::AllocateT& op, const InodeRow& row, Plan* plan) {
    if (op.truncate_generation < row.truncate_generation) return Errc::conflict;
    if (op.count == 0 || op.count > kMaxChunksPerAllocate) return Errc::inval;
    if (uint64_t{op.first} + op.count - 1 > kLastChunkIndex) return Errc::fbig;
    plan->grower = ctx.t.growers.load(row.ino);
    const uint64_t end = (uint64_t{op.first} + op.count) * kChunkSize;
    if (op.reserves_tail && ctx.t.format().has(Feature::charged_reservations)) {
        if (op.reserved_end > end) return Errc::inval;
        // Where holes are free, the blocks are charged with their commit, like those of a write.
        const Growth growth{op.reserved_end, row.stored_size()};
        if (Errc e = check_growth(ctx, row, growth); e != Errc::ok) return e;
        plan->reserved_end = op.reserved_end;
    }
    plan->grows = end > row.size || row.is_inline;
    if (plan->grower && plan->grower->session != ctx.session) {
        // Under a partial lease, the grower may be the holder of the file's end (F3).
        plan->cut_first = plan->grows || !op.partial_lease ||
                          !ctx.t.format().has(Feature::partial_leases) ||
                          tail_uncut(ctx.t, row.ino) || planted_bug("ns.partial_cuts_tail");
        if (Errc e = plan->cut_first ? can_cut_tail(ctx.t, row) : Errc::ok; e != Errc::ok) return e;
        plan->grower.reset();
    }
    if (row.is_inline && !(plan->grower && plan->grower->moving_out)) {
        plan->becomes_chunked = ctx.t.inline_data.load(row.ino).empty();
        plan->begins_move_out = !plan->becomes_chunked;
        if (plan->begins_move_out && op.move_out_version != row.version) return Errc::conflict;
    }
    // A chunkd keeps a spare's first position, and a restore needs the true one for a chunk that
    // replaces another. So only a file that has never had a chunk takes a spare.
    plan->uses_spares = row.is_inline && row.chunks == 0 && row.truncate_generation == 0 &&
                        op.first == 0 && op.count == 1 && !plan->cut_first &&
                        ctx.t.format().has(Feature::spare_chunks);
    for (uint32_t i = 0; i < op.count; ++i) {
        if (Errc e = can_open(ctx, row, op.first + i, plan->cut_first); e != Errc::ok) return e;
    }
    return Errc::ok;
}

ChunkRow new_chunk(OpContext& ctx, const InodeRow& row, const wire::PlacementT& placement) {
    ChunkRow chunk;
    chunk.id = ctx.t.state.next_chunk();
    chunk.epoch = make_epoch(ctx.t.state.cluster.generation, 1);
    for (uint64_t member : placement.members) chunk.members.push_back(NodeId{member});
    const Policy policy = policy_of(ctx.t, row.ino);
    chunk.wanted = policy.replicas;
    chunk.storage_class = policy.hot_class;
    chunk.owner = row.ino;
    chunk.index = placement.index;
    return chunk;
}

void map_chunk(OpContext& ctx, InodeRow& row, const ChunkRow& chunk) {
    // A row that waits for its clean-up is in the way: its turn is now.
    if (const std::optional<MapRow> dead = ctx.t.map.load(row.ino, chunk.index)) {
        drop_map_row(ctx, *dead);
        --row.chunks;
    }
    ctx.t.map.save({row.ino, chunk.index, chunk.id, kChunkSize, ctx.index});
    ++row.chunks;
}

void add_chunk(OpContext& ctx, InodeRow& row, const ChunkRow& chunk) {
    ctx.t.chunks.insert(chunk);
    map_chunk(ctx, row, chunk);
}

void add_spares(OpContext& ctx, const InodeRow& like, uint32_t count, Reply* reply) {
    if (count == 0 || placement_for(ctx, kFirstSpareIndex) == nullptr) return;
    InodeRow holder = make_spare_holder(ctx);
    for (uint32_t i = 0; i < count; ++i) {
        const wire::PlacementT* placement = placement_for(ctx, kFirstSpareIndex + i);
        if (placement == nullptr) break;
        ChunkRow chunk = new_chunk(ctx, like, *placement);
        chunk.owner = holder.ino;
        add_chunk(ctx, holder, chunk);
    }
    ctx.t.inodes.update(holder);
    reply->spares =
        get_layout(ctx.t, holder.ino, kFirstSpareIndex, count, ctx.session, true).grants;
}

// An origin is a reference [83 the origin goes first]. A chunk that has one holds no write of its
// own, so origins form no chains.
void put_copy(OpContext& ctx, const MapRow& map, const ChunkRow& frozen, ChunkRow copy) {
    MapRow source = map;
    if (frozen.origin) {
        source.chunk = frozen.origin;
        source.valid_to = std::min(map.valid_to, frozen.origin_to);
    }
    copy.origin = source.chunk;
    if (ctx.t.format().has(Feature::chunk_families)) {
        const std::optional<ChunkRow> origin = ctx.t.chunks.load(source.chunk);
        if (origin) copy.family = origin->family_id();
    }
    copy.origin_to = planted_bug("ns.copy_beyond_valid_to") ? kChunkSize : source.valid_to;
    ctx.t.chunks.insert(copy);
    if (!planted_bug("ns.origin_is_no_reference")) add_reference(ctx, source);
    replace_map_row(ctx, map, {map.ino, map.index, copy.id, kChunkSize, ctx.index, map.blocks});
}

// False: the piece was writable.
bool open_piece(OpContext& ctx, InodeRow& row, uint32_t index) {
    const std::optional<MapRow> map = live_map(ctx.t, row, index);
    const std::optional<ChunkRow> chunk = map ? ctx.t.chunks.load(map->chunk) : std::nullopt;
    if (chunk && is_writable(ctx.t, *map, *chunk)) return false;
    const wire::PlacementT* placement = placement_for(ctx, index);
    if (chunk && !is_frozen(ctx.t, *map, *chunk)) {
        mark_chunk(ctx, *map, map->valid_to);
    } else if (placement == nullptr) {
        ctx.t.complain("a piece is missing that the plan has found");
    } else if (chunk) {
        put_copy(ctx, *map, *chunk, new_chunk(ctx, row, *placement));
    } else {
        add_chunk(ctx, row, new_chunk(ctx, row, *placement));
    }
    return true;
}

Reply refuse(OpContext& ctx, Errc code, const InodeRow& row) {
    if (code != Errc::conflict) return reply_error(code);
    Reply reply = reply_error(code, row);
    if (row.is_inline) reply.data = ctx.t.inline_data.load(row.ino);
    return reply;
}

}  // namespace

static Reply allocate(OpContext& ctx, const wire::AllocateT& op) {
    InodeRow row;
    if (Errc e = load_regular(ctx.t, InodeId{op.ino}, &row); e != Errc::ok) return reply_error(e);
    Plan plan;
    if (Errc e = make_plan(ctx, op, row, &plan); e != Errc::ok) return refuse(ctx, e, row);

    if (plan.cut_first) cut_tail(ctx, row);
    bool changed =
        plan.cut_first || plan.becomes_chunked || plan.begins_move_out || op.reserves_tail;
    if (op.reserves_tail) row.flags |= InodeFlags::kReservesTail;
    row.reserved_end = std::max(row.reserved_end, plan.reserved_end);
    if (plan.becomes_chunked) row.is_inline = false;
    if (plan.uses_spares && op.spare != 0) {
        const std::optional<ChunkRow> spare = take_spare(ctx, ChunkId{op.spare}, row);
        if (spare) map_chunk(ctx, row, *spare);
        changed |= spare.has_value();
    }
    for (uint32_t i = 0; i < op.count; ++i) changed |= open_piece(ctx, row, op.first + i);
    if (plan.grows && (!plan.grower || plan.begins_move_out)) {
        const bool moving = plan.begins_move_out || (plan.grower && plan.grower->moving_out);
        ctx.t.growers.save({row.ino, ctx.session, moving});
        changed = true;
    }
    if (changed) {
        ++row.version;
        ctx.t.inodes.update(row);
    }
    Reply reply = get_layout(ctx.t, row.ino, op.first, op.count, ctx.session, true);
    if (plan.uses_spares) add_spares(ctx, row, spares_wanted(op), &reply);
    return reply;
}

const MutationRules kAllocate = {
    .apply = [](OpContext& ctx, const auto& op) { return allocate(ctx, *op.AsAllocate()); },
    .grows =
        [](FileReads& files, const wire::MutationT& mutation) {
            const auto* op = mutation.op.AsAllocate();
            const SessionId asker{mutation.session};
            return !files.missing_chunks(InodeId{op->ino}, op->first, op->count, asker).empty();
        },
    .too_long = has_no_list,
};

}  // namespace lumeofs::metad

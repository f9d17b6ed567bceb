// SPDX-License-Identifier: Apache-2.0
// Restored metadata learns where a chunk is now, or which chunk has replaced it in a file.
//
// A chunk is only relinked to data that has all its committed writes. A successor enters the live
// file alone: snapshots and clones keep the old chunk. The reply has `changes` 1 on success.
#include <algorithm>
#include <set>

#include "common/wire/write_name.h"
#include "metad/namespace/apply/replies.h"
#include "metad/namespace/files/file_data.h"

namespace lumeofs::metad {
namespace {

bool names_data(const wire::ApplyRelinkT& op) {
    if (op.stripe)
        return stripe_of(op.stripe.get()) && op.stripe->blocks != 0 && op.stripe->chunk == op.chunk;
    const std::set<uint64_t> nodes(op.members.begin(), op.members.end());
    return op.reached && !nodes.empty() && nodes.size() == op.members.size() &&
           nodes.size() <= kMaxReplicas && !nodes.contains(0);
}

bool has_committed_writes(const wire::ApplyRelinkT& op, const ChunkRow& row) {
    if (row.stripe) return op.stripe && op.stripe->id == row.stripe->id.value;
    return op.stripe ? row.reached.epoch < Epoch{op.stripe->sealed}
                     : row.reached <= from_wire(op.reached.get());
}

// Changes `row`, which the caller saves.
void set_holders(Tables& t, const wire::ApplyRelinkT& op, ChunkRow& row) {
    std::set<NodeId> others(row.members.begin(), row.members.end());
    others.insert(row.absent.begin(), row.absent.end());
    others.insert(std::exchange(row.joiner, {}));
    for (size_t i = 0; i < std::min<size_t>(op.stale.size(), kMaxShards); ++i)
        others.insert(NodeId{op.stale[i]});
    others.erase(NodeId{});
    row.members.clear();
    row.absent.clear();
    if (op.stripe) {
        if (const auto earlier = t.stripes.of_chunk(row.id)) t.stripes.remove(*earlier);
        const StripeRow stripe{*stripe_of(op.stripe.get()), {}, 0};
        t.stripes.save(stripe);
        for (const NodeId node : stripe.nodes) t.garbage.remove(node, stripe.id);
        row.stripe = stripe;
        row.state = static_cast<uint8_t>(wire::ChunkState::coded);
        row.marks.clear();
        row.wanted = 0;
    } else {
        for (const uint64_t node : op.members) {
            row.members.push_back(NodeId{node});
            others.erase(NodeId{node});
            t.garbage.remove(NodeId{node}, row.id);
        }
    }
    for (const NodeId node : others) {
        if (op.stripe || row.absent.size() == kMaxReplicas) {
            t.garbage.insert({node, row.id, row.epoch});
        } else {
            row.absent.push_back(node);
        }
    }
    row.epoch = t.state.epoch_after(row.epoch);
}

// Shards are immutable, so the file's view takes the truncations that they lack.
void hide_truncated(Tables& t, const ChunkRow& row, Epoch sealed) {
    std::optional<MapRow> map = t.map.load(row.owner, row.index);
    if (!map || map->chunk != row.id) return;
    for (const ShrinkMark& mark : row.marks) {
        if (mark.epoch >= sealed) map->valid_to = std::min(map->valid_to, mark.truncate_to);
    }
    t.map.save(*map);
}

Reply relocate(OpContext& ctx, const wire::ApplyRelinkT& op) {
    const std::optional<ChunkRow> before = ctx.t.chunks.load(ChunkId{op.chunk});
    if (!before || !has_committed_writes(op, *before)) return reply_error(Errc::conflict);
    ChunkRow after = *before;
    if (before->origin) {
        after.origin = {};
        after.origin_to = 0;
        after.reached = from_wire(op.reached.get());
    }
    if (op.stripe) hide_truncated(ctx.t, *before, Epoch{op.stripe->sealed});
    set_holders(ctx.t, op, after);
    ctx.t.chunks.update(*before, after);
    if (before->origin) drop_chunk_reference(ctx, before->origin);
    return reply_changes(1);
}

Reply link_successor(OpContext& ctx, const wire::ApplyRelinkT& op) {
    Tables& t = ctx.t;
    std::optional<InodeRow> file = t.inodes.load(InodeId{op.ino});
    if (!file) return reply_error(Errc::noent);
    const std::optional<MapRow> map = live_map(t, *file, op.index);
    if (!map || map->chunk.value != op.replaces || !is_of_lost_history(t, ChunkId{op.chunk}))
        return reply_error(Errc::conflict);
    ChunkRow row;
    row.id = ChunkId{op.chunk};
    row.family = ChunkId{op.family};
    row.epoch = make_epoch(t.state.cluster.generation, 1);
    row.state = static_cast<uint8_t>(wire::ChunkState::sealed);
    row.wanted = policy_of(t, file->ino).replicas;
    row.owner = file->ino;
    row.index = op.index;
    row.reached = from_wire(op.reached.get());
    set_holders(t, op, row);
    t.chunks.insert(row);
    MapRow next = *map;
    next.chunk = row.id;
    next.valid_to = bytes_below(file->size, op.index);
    replace_map_row(ctx, *map, next);
    ++file->version;
    t.inodes.update(*file);
    return reply_changes(1);
}

}  // namespace

Reply relink(OpContext& ctx, const wire::ApplyRelinkT& op) {
    if (!names_data(op)) return reply_error(Errc::inval);
    if (op.stripe) {
        const ChunkId id{op.stripe->id};
        const std::optional<StripeRow> known = ctx.t.stripes.load(id);
        if (known ? known->chunk.value != op.chunk : !is_of_lost_history(ctx.t, id))
            return reply_error(Errc::conflict);
    }
    return op.replaces == 0 ? relocate(ctx, op) : link_successor(ctx, op);
}

}  // namespace lumeofs::metad

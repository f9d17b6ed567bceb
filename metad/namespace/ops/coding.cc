// SPDX-License-Identifier: Apache-2.0
// A chunk changes its form: copies become shards, a shard moves, or more copies are wanted.
//
// I21: a coded chunk has K+M shards of one id on K+M nodes, and its copies become garbage in the
// commit that names them. Each step is a compare-and-swap on the chunk's epoch. So a job counts for
// nothing once a writer has opened the chunk again, or anything else has happened to it [1]. Each
// node that may have a shard is in the stripe's row, or on the garbage list.
#include "common/base/planted_bug.h"
#include "metad/namespace/apply/replies.h"
#include "metad/namespace/ops/op.h"

namespace lumeofs::metad {

namespace {

std::optional<ChunkRow> chunk_as_of(Tables& t, ChunkId id, Epoch epoch) {
    std::optional<ChunkRow> row = t.chunks.load(id);
    return row && row->epoch == epoch ? row : std::nullopt;
}

Reply in_next_epoch(Tables& t, const ChunkRow& before, ChunkRow after, wire::ChunkState state) {
    after.state = static_cast<uint8_t>(state);
    after.epoch = t.state.epoch_after(before.epoch);
    t.chunks.update(before, after);
    return reply_changes(1);
}

Reply make_coded(Tables& t, const ChunkRow& before, const StripeRow& stripe) {
    t.stripes.save(stripe);
    for (const auto* nodes : {&before.members, &before.absent}) {
        for (NodeId node : *nodes) t.garbage.insert({node, before.id, before.epoch});
    }
    ChunkRow after = before;
    after.members.clear();
    after.absent.clear();
    after.marks.clear();
    after.wanted = 0;
    return in_next_epoch(t, before, after, wire::ChunkState::coded);
}

// The stripe has all that commits have named, and maybe more. Its file sees it only as far as the
// chunk was not cut since.
Reply take_found(Tables& t, const wire::ApplySwapT& op) {
    const Result<Stripe> found = stripe_of(op.found.get());
    if (!found || found->blocks == 0) return reply_error(Errc::inval);
    const auto before = chunk_as_of(t, found->chunk, Epoch{op.epoch});
    if (!before || before->joiner || before->reached.epoch >= found->sealed ||
        t.state.gave(found->id) || t.stripes.load(found->id) || t.stripes.of_chunk(before->id)) {
        return reply_error(Errc::conflict);
    }
    std::optional<MapRow> map = t.map.load(before->owner, before->index);
    for (const ShrinkMark& mark : before->marks) {
        if (mark.epoch < found->sealed || !map || map->chunk != before->id) continue;
        map->valid_to = std::min(map->valid_to, mark.truncate_to);
        t.map.save(*map);
    }
    return make_coded(t, *before, {*found, {}, 0});
}

}  // namespace

void drop_stripe(Tables& t, const StripeRow& stripe) {
    t.stripes.remove(stripe);
    // A job of adopted metadata may have ended well since: its shards are all that is left [18].
    if (stripe.is_job() && generation_of(stripe.sealed) != t.state.cluster.generation) return;
    for (NodeId node : StripeTable::holders(stripe)) t.garbage.insert({node, stripe.id, Epoch{}});
}

// The shards of a job have no chunk yet, and are reported all the same [86 shards without a chunk].
bool is_deleted(Tables& t, ChunkId id) {
    if (!t.state.gave(id)) return false;
    if (const std::optional<ChunkRow> chunk = t.chunks.load(id)) return chunk->is_coded();
    const std::optional<StripeRow> stripe = t.stripes.load(id);
    return !stripe || (stripe->is_job() && planted_bug("ns.job_is_unknown"));
}

bool is_of_lost_history(Tables& t, ChunkId id) {
    return group_of(id) == t.state.group && id < t.state.chunk_of(0) && !t.chunks.load(id) &&
           !t.stripes.load(id);
}

Reply begin_job(OpContext& ctx, const wire::ApplyJobT& op) {
    Tables& t = ctx.t;
    StripeRow stripe;
    stripe.k = op.k;
    for (uint64_t node : op.nodes) stripe.nodes.push_back(NodeId{node});
    if (op.nodes.size() > kMaxShards || !stripe.is_possible()) return reply_error(Errc::inval);
    const auto chunk = chunk_as_of(t, ChunkId{op.chunk}, Epoch{op.epoch});
    if (!chunk || chunk->joiner || chunk->origin || t.stripes.of_chunk(chunk->id))
        return reply_error(Errc::conflict);
    stripe.id = t.state.next_chunk();
    if (planted_bug("ns.stripe_id_reused")) stripe.id = ChunkId{op.chunk + kCounterMask / 2};
    stripe.chunk = chunk->id;
    stripe.sealed = t.state.epoch_after(chunk->epoch);
    t.stripes.save(stripe);
    return in_next_epoch(t, *chunk, *chunk, wire::ChunkState::sealed);
}

// `changes` is 0 if the job was given up.
Reply swap_in(OpContext& ctx, const wire::ApplySwapT& op) {
    Tables& t = ctx.t;
    if (op.found) return take_found(t, op);
    std::optional<StripeRow> stripe = t.stripes.load(ChunkId{op.stripe});
    if (!stripe || !stripe->is_job()) return reply_error(Errc::conflict);
    const auto before = chunk_as_of(t, stripe->chunk, stripe->sealed);
    if (!before || before->joiner || op.blocks == 0 || op.blocks > kBlocksPerChunk) {
        drop_stripe(t, *stripe);
        return reply_changes(0);
    }
    stripe->blocks = op.blocks;
    return make_coded(t, *before, *stripe);
}

Reply move_shard(OpContext& ctx, const wire::ApplyShardT& op) {
    Tables& t = ctx.t;
    const auto chunk = chunk_as_of(t, ChunkId{op.chunk}, Epoch{op.epoch});
    if (!chunk || !chunk->stripe) return reply_error(Errc::conflict);
    StripeRow stripe = *chunk->stripe;
    const NodeId node{op.node};
    if (op.index >= stripe.width()) return reply_error(Errc::inval);
    if (op.done && (!node || stripe.joiner != node || stripe.moving != op.index)) {
        return reply_error(Errc::conflict);
    }
    // An order to remove an earlier shard there may be on its way.
    const bool is_free = !stripe.lies_on(node) && !t.garbage.load(node, stripe.id);
    if (!op.done && node && (stripe.joiner || !is_free)) return reply_error(Errc::conflict);
    const NodeId goes = op.done ? std::exchange(stripe.nodes[op.index], node) : stripe.joiner;
    // A move of adopted metadata may have ended well since: its joiner has the only shard [18].
    const bool may_be_whole =
        !op.done && generation_of(stripe.sealed) != t.state.cluster.generation;
    if (goes && !may_be_whole) t.garbage.insert({goes, stripe.id, Epoch{}});
    stripe.joiner = op.done ? NodeId{} : node;
    stripe.moving = op.index;
    t.stripes.save(stripe);
    return in_next_epoch(t, *chunk, *chunk, wire::ChunkState::coded);
}

Reply set_wanted(OpContext& ctx, const wire::ApplyWantedT& op) {
    uint64_t changed = 0;
    for (size_t i = 0; i < std::min(op.chunks.size(), op.wanted.size()); ++i) {
        if (ctx.rows_used() + 2 > kMaxRowsPerCommand) break;
        const std::optional<ChunkRow> before = ctx.t.chunks.load(ChunkId{op.chunks[i]});
        const bool sets_class = i < op.classes.size();
        if (!before || before->is_coded() != (op.wanted[i] == 0) || op.wanted[i] > kMaxReplicas ||
            (before->is_coded() && !sets_class))
            continue;
        ChunkRow after = *before;
        after.wanted = op.wanted[i];
        if (sets_class) after.storage_class = {op.classes[i]};
        ctx.t.chunks.update(*before, after);
        ++changed;
    }
    return reply_changes(changed);
}

}  // namespace lumeofs::metad

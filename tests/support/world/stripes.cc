// SPDX-License-Identifier: Apache-2.0
#include "tests/support/world/stripes.h"

#include <fmt/format.h>

#include <algorithm>

#include "chunkd/replication/shards/shard_store.h"
#include "common/coding/code.h"
#include "metad/namespace/state_machine.h"

namespace lumeofs::sim {

namespace {

using replication::ShardRange;
using replication::ShardStore;

store::ChunkStore* running_store(Cluster& cluster, NodeId node) {
    const Process& process = *cluster.of(node.value);
    return process.loop == nullptr || !process.chunkd ? nullptr : process.chunkd->store();
}

bool waits_for_repair(const store::ChunkStore& store, ChunkId stripe) {
    return std::ranges::count(store.quarantine(), stripe, &store::BadBlock::chunk) > 0;
}

// Do the tables and the stores agree that these blocks are holes in all shards? Most rows are
// holes, whose parity need not be computed.
bool is_row_of_holes(Cluster& cluster, const Stripe& stripe, uint32_t first, uint32_t count) {
    for (uint32_t shard = 0; shard < stripe.width(); ++shard) {
        store::ChunkStore* store = running_store(cluster, stripe.nodes[shard]);
        if (store == nullptr) continue;
        const auto stored = store->block_checksums(stripe.id, first, count);
        if (!stored || std::ranges::count(*stored, uint64_t{0}) != count) return false;
        const ShardRange range{shard, first, count};
        const auto table = ShardStore(*store).read(stripe, table_for(stripe, range));
        if (!table ||
            std::ranges::count(sums_in(*table, stripe, range), replication::kHoleSum) != count)
            return false;
    }
    return true;
}

// Blocks [first, first + count) of all shards.
Status check_row(Cluster& cluster, const Stripe& stripe, uint32_t first, uint32_t count) {
    if (is_row_of_holes(cluster, stripe, first, count)) return {};
    std::map<uint32_t, Buffer> cells;
    for (uint32_t shard = 0; shard < stripe.width(); ++shard) {
        store::ChunkStore* store = running_store(cluster, stripe.nodes[shard]);
        if (store == nullptr) continue;
        const ShardRange range{shard, first, count};
        const auto is_bad = [&](const ShardRange& part) {
            return ShardStore(*store).read(stripe, part).code() == Errc::corrupt;
        };
        const bool has_lied = cluster.of(stripe.nodes[shard].value)->has_lied;
        if (has_lied && (is_bad(table_for(stripe, range)) || is_bad(range))) continue;
        LFS_ASSIGN(const auto table, ShardStore(*store).read(stripe, table_for(stripe, range)));
        const replication::ShardSums sums = sums_in(table, stripe, range);
        LFS_ASSIGN(const auto blocks, ShardStore(*store).read(stripe, range));
        if (replication::sums_of(blocks) != sums) return Status(Errc::inval, "a table differs");
        if (cells.size() < stripe.k) {
            cells[shard] = blocks.data;
        } else if (std::memcmp(coding::derive(cells, {shard})[0].data(),
                               blocks.data.data(),
                               blocks.data.size()) != 0) {
            return Status(Errc::inval, "a parity differs");
        }
    }
    return Status();
}

}  // namespace

std::string lacking_shards(Cluster& cluster, metad::StateMachine& state) {
    for (const metad::StripeRow& stripe : state.unfinished_stripes(1)) {
        return fmt::format("stripe {} of chunk {} is at work", stripe.id.value, stripe.chunk.value);
    }
    for (const metad::ChunkRow& row : state.chunks(ChunkId{}, UINT32_MAX)) {
        for (uint32_t shard = 0; row.stripe && shard < row.stripe->width(); ++shard) {
            const Stripe& stripe = *row.stripe;
            store::ChunkStore* store = running_store(cluster, stripe.nodes[shard]);
            if (store == nullptr && cluster.living_chunkds() < stripe.width()) continue;
            if (store != nullptr && ShardStore(*store).is_whole(stripe, shard) &&
                store->doubt(stripe.id) == store::Doubt::none &&
                ((cluster.excuses & kRots) != 0 || !waits_for_repair(*store, stripe.id))) {
                continue;
            }
            return fmt::format("I21: node {} lacks shard {} of stripe {}, chunk {}",
                               stripe.nodes[shard].value,
                               shard,
                               stripe.id.value,
                               row.id.value);
        }
    }
    return "";
}

bool stripes_can_lose(Cluster& cluster, metad::StateMachine& state, NodeId node) {
    const auto is_lost = [&](NodeId one) { return one == node || cluster.of(one.value)->gone; };
    return std::ranges::all_of(state.chunks(ChunkId{}, UINT32_MAX), [&](const auto& row) {
        return !row.stripe || std::ranges::count_if(row.stripe->nodes, is_lost) <= row.stripe->m();
    });
}

std::string wrong_shards(Cluster& cluster, metad::StateMachine& state) {
    constexpr uint32_t kRow = 256;
    for (const metad::ChunkRow& row : state.chunks(ChunkId{}, UINT32_MAX)) {
        for (uint32_t first = 0; row.stripe && first < row.stripe->part(); first += kRow) {
            const Status status =
                check_row(cluster, *row.stripe, first, std::min(kRow, row.stripe->part() - first));
            const bool rots = status.code() == Errc::corrupt && (cluster.excuses & kRots) != 0;
            if (status.is_ok() || rots) continue;
            return fmt::format(
                "I21: chunk {}, from block {}: {}", row.id.value, first, status.to_string());
        }
    }
    return "";
}

}  // namespace lumeofs::sim

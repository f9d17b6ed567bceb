// SPDX-License-Identifier: Apache-2.0
#include "metad/jobs/restore/chunk_sources.h"

#include <set>

#include "common/wire/empty_writes.h"

namespace lumeofs::metad {
namespace {

ChunkSource newest_replicas(const std::vector<FoundCopy>& copies, const ChunkRow& row) {
    const auto version = [](const FoundCopy& one) {
        return std::pair(one.applied, one.shrink_epoch);
    };
    ChunkSource source;
    std::vector<FoundCopy>& chosen = source.copies;
    for (const FoundCopy& one : copies) {
        if (one.stripe || row.stripe || one.applied.sequence == 0 || one.applied < row.reached)
            continue;
        if (!chosen.empty() && version(one) < version(chosen[0])) continue;
        if (!chosen.empty() && version(one) > version(chosen[0])) chosen.clear();
        if (chosen.size() < (one.deleted ? row.wanted : kMaxReplicas) &&
            std::ranges::count(chosen, one.node, &FoundCopy::node) == 0)
            chosen.push_back(one);
    }
    return source;
}

ChunkSource shards_of(Stripe stripe,
                      const std::vector<FoundCopy>& copies,
                      const std::vector<NodeId>& preferred,
                      const std::vector<NodeId>& nodes) {
    ChunkSource source;
    for (const FoundCopy& one : copies) {
        if (one.id != stripe.id || one.shard >= stripe.width() || stripe.nodes[one.shard] ||
            stripe.lies_on(one.node))
            continue;
        stripe.nodes[one.shard] = one.node;
        source.copies.push_back(one);
    }
    for (size_t i = 0; i < std::min(preferred.size(), stripe.nodes.size()); ++i) {
        if (!stripe.nodes[i] && !stripe.lies_on(preferred[i])) stripe.nodes[i] = preferred[i];
    }
    for (const NodeId node : nodes) {
        if (stripe.lies_on({}) && !stripe.lies_on(node)) stripe.nodes[stripe.shard_of({})] = node;
    }
    if (source.copies.size() < stripe.k || !stripe.is_possible()) return {};
    source.stripe = std::move(stripe);
    return source;
}

// Living replicas beside shards mean that the encoding was not committed.
bool supersedes(const Stripe& stripe, const ChunkSource& other) {
    if (other.stripe) return stripe.sealed > other.stripe->sealed;
    if (other.copies.empty()) return true;
    return other.copies[0].deleted && stripe.sealed > other.copies[0].applied.epoch;
}

}  // namespace

WriteName last_change(const std::vector<FoundCopy>& copies) {
    EmptyWrites repairs;
    WriteName last;
    for (const FoundCopy& one : copies) {
        repairs.add(one.empty_write, one.same_as);
        last = std::max(last, one.applied);
    }
    return repairs.last_change(last);
}

std::optional<ChunkSource> choose_source(std::vector<FoundCopy> copies,
                                         const ChunkRow& row,
                                         const std::vector<NodeId>& nodes) {
    std::set<std::pair<NodeId, ChunkId>> living;
    for (const FoundCopy& one : copies) {
        if (!one.deleted) living.emplace(one.node, one.id);
    }
    std::erase_if(copies, [&living](const FoundCopy& one) {
        return !one.complete || (one.deleted && living.contains({one.node, one.id}));
    });
    std::ranges::stable_sort(copies, {}, &FoundCopy::deleted);
    ChunkSource best = newest_replicas(copies, row);
    for (const FoundCopy& one : copies) {
        if (!one.stripe || !supersedes(*one.stripe, best)) continue;
        if (row.stripe ? row.stripe->id != one.id : one.stripe->sealed <= row.reached.epoch)
            continue;
        ChunkSource shards = shards_of(
            *one.stripe, copies, row.stripe ? row.stripe->nodes : std::vector<NodeId>(), nodes);
        if (shards.stripe) best = std::move(shards);
    }
    if (best.copies.empty()) return std::nullopt;
    for (const FoundCopy& one : best.copies) {
        if (!best.position.ino) best.position = one.position;
        living.erase({one.node, one.id});
    }
    for (const auto& [node, id] : living) {
        if (id == row.id) best.stale.push_back(node);
    }
    return best;
}

}  // namespace lumeofs::metad

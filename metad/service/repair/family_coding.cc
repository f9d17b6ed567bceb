// SPDX-License-Identifier: Apache-2.0
#include "metad/service/repair/family_coding.h"

#include <algorithm>

namespace lumeofs::metad {

Stripe plan_stripe(const ChunkRow& row,
                   const std::vector<ChunkRow>& relatives,
                   uint32_t k,
                   uint32_t m,
                   const std::vector<Candidate>& candidates,
                   Prng& prng) {
    Stripe plan;
    plan.k = k;
    plan.nodes.resize(k + m);
    uint64_t longest = relatives.empty() ? 0 : row.length;
    for (const ChunkRow& other : relatives) {
        longest = std::max(longest, other.length);
        if (!other.stripe || other.stripe->k != k || other.stripe->m() != m) continue;
        plan.nodes = other.stripe->nodes;
        plan.blocks = other.stripe->blocks;
    }
    // A growing file doubles its layout, so that it needs only a few different ones.
    if (plan.blocks * kBlockSize < row.length) {
        const uint64_t wanted =
            std::max((longest + kBlockSize - 1) / kBlockSize, uint64_t{2} * plan.blocks);
        plan.blocks = static_cast<uint32_t>(std::min<uint64_t>(wanted, kBlocksPerChunk));
    }
    std::vector<NodeId> kept;
    for (NodeId& node : plan.nodes) {
        const auto one = std::ranges::find(candidates, node, &Candidate::node);
        if (one == candidates.end() || !one->usable || one->free_bytes < kChunkSize) node = {};
        if (node) kept.push_back(node);
    }
    const std::vector<NodeId> added = choose_nodes(candidates, k + m - kept.size(), kept, prng);
    if (kept.size() + added.size() < k + m) return {};
    auto next = added.begin();
    for (NodeId& node : plan.nodes) {
        if (!node) node = *next++;
    }
    return plan;
}

}  // namespace lumeofs::metad

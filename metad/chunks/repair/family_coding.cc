// SPDX-License-Identifier: Apache-2.0
#include "metad/chunks/repair/family_coding.h"

#include <algorithm>

namespace lumeofs::metad {

std::optional<uint32_t> plan_blocks(const ChunkRow& row,
                                    const std::vector<ChunkRow>& relatives,
                                    uint32_t k,
                                    uint32_t m) {
    constexpr uint64_t kSumsPerBlock = kBlockSize / sizeof(uint64_t);
    if (relatives.empty()) return 0;
    std::map<ChunkId, const ChunkRow*> versions{{row.id, &row}};
    for (const ChunkRow& other : relatives) versions.emplace(other.id, &other);
    const uint64_t part = kBlocksPerChunk / k, width = k + m;
    const uint64_t tables = width * width * part / kSumsPerBlock;
    std::map<InodeId, uint32_t> previous;
    bool has_grown = false;
    uint32_t layout = 0, longest = 0;
    uint64_t coded = 0;  // blocks that the replicated versions would take in the full layout
    for (const auto& [id, one] : versions) {
        const auto blocks = static_cast<uint32_t>((one->length + kBlockSize - 1) / kBlockSize);
        const uint32_t before = std::exchange(previous[one->last_owner], blocks);
        has_grown = has_grown || (before != 0 && blocks > before);
        if (one->stripe && one->stripe->k == k && one->stripe->m() == m)
            layout = one->stripe->blocks;
        if (one->stripe || blocks <= longest) continue;
        const uint64_t added = blocks - std::exchange(longest, blocks);
        coded += added + m * std::min(added, part) + tables;
    }
    if (longest <= layout) return layout;
    if (!has_grown) return longest;
    if (coded >= uint64_t{row.wanted} * longest) return std::nullopt;
    return uint32_t{kBlocksPerChunk};
}

Stripe plan_stripe(const ChunkRow& row,
                   const std::vector<ChunkRow>& relatives,
                   uint32_t k,
                   uint32_t m,
                   const std::vector<Candidate>& candidates,
                   Prng& prng) {
    Stripe plan;
    plan.k = k;
    plan.nodes.resize(k + m);
    plan.blocks = plan_blocks(row, relatives, k, m).value_or(0);
    for (const ChunkRow& other : relatives) {
        if (!other.stripe || other.stripe->k != k || other.stripe->m() != m) continue;
        plan.nodes = other.stripe->nodes;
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

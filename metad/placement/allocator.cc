// SPDX-License-Identifier: Apache-2.0
#include "metad/placement/allocator.h"

#include <algorithm>
#include <string_view>
#include <tuple>
#include <unordered_map>

#include "common/base/limits.h"
#include "metad/placement/rings.h"

namespace lumeofs::metad {
namespace {

bool takes_a_chunk(const Candidate& one) { return one.usable && one.free_bytes >= kChunkSize; }

// Of each candidate: the first one with the same name, which stands for that zone or host.
template <typename Name>
std::vector<size_t> groups_of(const std::vector<Candidate>& candidates, Name name_of) {
    std::unordered_map<std::string_view, size_t> first;
    std::vector<size_t> groups;
    groups.reserve(candidates.size());
    for (size_t i = 0; i < candidates.size(); ++i) {
        const std::string_view name = name_of(candidates[i]);
        groups.push_back(name.empty() ? i : first.try_emplace(name, i).first->second);
    }
    return groups;
}

// One of `pool` (indices into candidates), drawn by weight.
template <typename Weight>
size_t draw(const std::vector<size_t>& pool, Weight weight_of, Prng& prng) {
    uint64_t sum = 0;
    for (size_t index : pool) sum += weight_of(index);
    uint64_t point = prng.below(sum);
    for (size_t index : pool) {
        const uint64_t weight = weight_of(index);
        if (point < weight) return index;
        point -= weight;
    }
    return pool.back();
}

std::vector<size_t> neighbors_among(const std::vector<Candidate>& candidates,
                                    std::vector<size_t> pool,
                                    const std::vector<NodeId>& holders) {
    std::vector<NodeId> eligible;
    eligible.reserve(pool.size());
    for (size_t i : pool) eligible.push_back(candidates[i].node);
    const std::vector<NodeId> near = ring_neighbors(holders, eligible);
    std::erase_if(pool,
                  [&](size_t i) { return !std::ranges::binary_search(near, candidates[i].node); });
    return pool;
}

size_t draw_next(const std::vector<Candidate>& candidates,
                 std::vector<size_t> pool,
                 const std::vector<size_t>& holders,
                 Prng& prng) {
    const auto free_blocks = [&](size_t i) { return candidates[i].free_bytes / kBlockSize + 1; };
    const auto is_favored = [&](size_t i) { return candidates[i].free_bytes == kFavoredBytes; };
    if (candidates.size() <= kUnrestrictedServersMax || std::ranges::any_of(pool, is_favored))
        return draw(pool, free_blocks, prng);

    const auto free_share = [&](size_t i) {
        return static_cast<double>(candidates[i].free_bytes) /
               static_cast<double>(candidates[i].total_bytes + 1);
    };
    std::vector<double> shares(pool.size());
    std::ranges::transform(pool, shares.begin(), free_share);
    const auto median = shares.begin() + std::ssize(shares) / 2;
    std::nth_element(shares.begin(), median, shares.end());
    const auto lead = [&](size_t i) { return free_share(i) / *median - 1; };

    std::vector<NodeId> staying;  // a chunk that changes its class starts a new set
    for (size_t i : holders) {
        if (!candidates[i].lacks_class || candidates[pool[0]].lacks_class)
            staying.push_back(candidates[i].node);
    }
    if (!staying.empty()) {
        const auto is_overloaded = [&](size_t i) { return lead(i) < -0.1; };
        std::vector<size_t> near = neighbors_among(candidates, pool, staying);
        if (std::ranges::all_of(near, is_overloaded)) {  // skipping them adds a few sets
            std::erase_if(pool, is_overloaded);
            near = neighbors_among(candidates, pool, staying);
        }
        pool = std::move(near);
    }
    // Some servers are in more sets than their size warrants. The correction is steep so that they
    // still fill evenly, and capped so that a new server is not flooded.
    const auto corrected = [&](size_t i) {
        const double factor = std::clamp(1 + 25 * lead(i), 0.03, 2.0);
        return static_cast<uint64_t>(static_cast<double>(free_blocks(i)) * factor);
    };
    return draw(pool, corrected, prng);
}

}  // namespace

std::vector<NodeId> choose_nodes(const std::vector<Candidate>& candidates,
                                 size_t count,
                                 const std::vector<NodeId>& taken,
                                 Prng& prng) {
    const auto zones = groups_of(candidates, [](const Candidate& one) -> std::string_view {
        return one.zone.empty() ? one.host : one.zone;
    });
    const auto hosts =
        groups_of(candidates, [](const Candidate& one) -> std::string_view { return one.host; });
    std::vector<size_t> on_host(candidates.size());
    std::vector<size_t> used(candidates.size());  // by zone
    std::vector<size_t> open;
    std::vector<size_t> holders;
    for (size_t i = 0; i < candidates.size(); ++i) {
        const bool held = std::find(taken.begin(), taken.end(), candidates[i].node) != taken.end();
        if (held) {
            holders.push_back(i);
            ++used[zones[i]];
            ++on_host[hosts[i]];
        } else if (takes_a_chunk(candidates[i])) {
            open.push_back(i);
        }
    }
    std::vector<NodeId> chosen;
    while (chosen.size() < count && !open.empty()) {
        // Where every zone has one, doubling up beats having fewer replicas.
        const auto rank = [&](size_t i) {
            return std::tuple(
                used[zones[i]], on_host[hosts[i]], candidates[i].silent, candidates[i].lacks_class);
        };
        const auto best = rank(std::ranges::min(open, {}, rank));
        std::vector<size_t> pool;
        for (size_t index : open) {
            if (rank(index) == best) pool.push_back(index);
        }
        const size_t pick = draw_next(candidates, std::move(pool), holders, prng);
        holders.push_back(pick);
        chosen.push_back(candidates[pick].node);
        ++used[zones[pick]];
        ++on_host[hosts[pick]];
        open.erase(std::find(open.begin(), open.end(), pick));
    }
    return chosen;
}

Result<std::vector<NodeId>> place_chunk(const std::vector<Candidate>& candidates,
                                        size_t wanted,
                                        size_t least,
                                        Prng& prng) {
    auto chosen = choose_nodes(candidates, wanted, {}, prng);
    if (chosen.size() >= least) return chosen;
    const auto there = std::count_if(
        candidates.begin(), candidates.end(), [](const Candidate& one) { return one.usable; });
    const auto awaited = std::count_if(
        candidates.begin(), candidates.end(), [](const Candidate& one) { return one.awaited; });
    if (static_cast<size_t>(there) < least ||
        chosen.size() + static_cast<size_t>(awaited) >= least) {
        return Status(Errc::unavailable, "too few chunkds are online");
    }
    return Status(Errc::nospc, "too few chunkds have space for a chunk");
}

std::vector<NodeId> place_near(const std::vector<Candidate>& candidates,
                               size_t count,
                               const std::vector<NodeId>& near,
                               Prng& prng) {
    std::vector<NodeId> chosen;
    for (NodeId node : near) {
        const auto one = std::ranges::find(candidates, node, &Candidate::node);
        if (one != candidates.end() && takes_a_chunk(*one) && !one->silent && chosen.size() < count)
            chosen.push_back(node);
    }
    for (NodeId node : choose_nodes(candidates, count - chosen.size(), chosen, prng))
        chosen.push_back(node);
    return chosen;
}

}  // namespace lumeofs::metad

// SPDX-License-Identifier: Apache-2.0
#include "metad/admin/health/capacity.h"

#include <utility>

#include "metad/admin/health/diagnose.h"
#include "metad/chunks/state/shared_disks.h"

namespace lumeofs::metad {

Json capacity_json(const Facts& facts) {
    uint64_t total = 0, free = 0, used = 0;
    std::vector<uint64_t> sizes, rooms;
    const auto counts = [](const ChunkdFacts& node) {
        return node.online() && !node.decommissioning;
    };
    SharedDisks shared;
    // While too few are online for all replicas, the absent ones keep their part of a shared disk:
    // they will need it for the missing replicas.
    auto sharers = std::ranges::count_if(facts.chunkds, counts);
    for (const ChunkdFacts& node : facts.chunkds) {
        if (counts(node) || (!node.decommissioning && std::cmp_less(sharers++, facts.wanted)))
            shared.add(node.host, node.disks);
    }
    for (const ChunkdFacts& node : facts.chunkds) {
        if (!counts(node)) continue;
        const NodeSpace own =
            shared.share_of(node.host, node.disks, {node.total_bytes, node.free_bytes});
        sizes.push_back(node.used_bytes + own.free);
        rooms.push_back(own.free);
        total += own.total;
        free += own.free;
        used += node.used_bytes;
    }
    return {{"total_bytes", total},
            {"free_bytes", free},
            {"usable_bytes", after_copies(facts, sizes)},
            {"usable_free_bytes", after_copies(facts, rooms)},
            {"used_percent", percent(used, used + free)}};
}

uint64_t allocated_bytes(const Facts& facts, StateMachine& state) {
    const uint64_t lengths =
        state.totals().bytes - state.in_trash().bytes + facts.of_volumes("bytes");
    const uint64_t holes = state.sums_below(kRootInode).holes + facts.of_volumes("hole_bytes");
    return lengths - std::min(lengths, holes);
}

Json capacity_and_usage(const Facts& facts, StateMachine& state) {
    Json out = capacity_json(facts);
    const auto is_unknown = [](const VolumeFacts& one) { return one.share["bytes"].is_null(); };
    if (std::ranges::any_of(facts.volumes, is_unknown)) return out;
    const Totals totals = state.totals();
    const Sums trash = state.in_trash();
    return out.set("stored_bytes", totals.bytes - trash.bytes + facts.of_volumes("bytes"))
        .set("allocated_bytes", allocated_bytes(facts, state))
        .set("inodes", totals.inodes - trash.inodes() - 1 + facts.of_volumes("files"));
}

}  // namespace lumeofs::metad

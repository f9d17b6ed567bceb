// SPDX-License-Identifier: Apache-2.0
#include "tests/support/world/space_bound.h"

#include <fmt/format.h>

#include <map>
#include <set>

#include "chunkd/store/disk/sharing.h"
#include "chunkd/store/files/geometry.h"
#include "metad/namespace/state_machine.h"

namespace lumeofs::sim {
namespace {

struct FamilySpace {
    std::set<uint64_t> stored;
    std::set<std::vector<uint64_t>> unique;  // by their checksums, which depend on the position
};

void add_units(store::ChunkStore& chunks, ChunkId id, FamilySpace& space) {
    const auto meta = chunks.meta(id);
    if (!meta) return;
    const auto units = static_cast<uint32_t>(meta->length / store::kUnitBytes);
    const auto sums = chunks.block_checksums(id, 0, units * store::kUnitBlocks);
    if (!sums) return;
    auto sum = sums->begin();
    for (const uint64_t location : store::Sharing::locations(chunks, id, 0, units)) {
        if (location != 0 && space.stored.insert(location).second)
            space.unique.emplace(sum, sum + store::kUnitBlocks);
        sum += store::kUnitBlocks;
    }
}

auto family_spaces(Cluster& cluster, metad::StateMachine& state) {
    std::map<std::pair<ChunkId, NodeId>, FamilySpace> spaces;
    for (const metad::ChunkRow& row : state.chunks(ChunkId{}, UINT32_MAX)) {
        for (const NodeId node : row.holders()) {
            const Process& process = *cluster.of(node.value);
            if (process.loop == nullptr || !process.chunkd || !process.chunkd->store()) continue;
            add_units(*process.chunkd->store(),
                      row.stripe ? row.stripe->id : row.id,
                      spaces[{row.family_id(), node}]);
        }
    }
    return spaces;
}

}  // namespace

uint64_t live_bytes(Cluster& cluster, metad::StateMachine& state) {
    uint64_t units = 0;
    for (const auto& [where, space] : family_spaces(cluster, state)) units += space.stored.size();
    return units * store::kUnitBytes;
}

// A unit that is still in the log when its chunk is cloned is stored twice. The slack is for units
// that recovery or block repair has rewritten.
std::string excess_space(Cluster& cluster, metad::StateMachine& state) {
    constexpr size_t kSlackUnits = 16;
    for (const auto& [where, space] : family_spaces(cluster, state)) {
        if (space.stored.size() <= 2 * space.unique.size() + kSlackUnits) continue;
        return fmt::format("space: node {} stores {} units of family {}, of which {} are unique",
                           where.second.value,
                           space.stored.size(),
                           where.first.value,
                           space.unique.size());
    }
    return "";
}

}  // namespace lumeofs::sim

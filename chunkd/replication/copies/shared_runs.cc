// SPDX-License-Identifier: Apache-2.0
#include "chunkd/replication/copies/shared_runs.h"

#include <algorithm>

#include "chunkd/store/disk/sharing.h"
#include "chunkd/store/files/geometry.h"

namespace lumeofs::replication {

SharedRun next_shared_run(store::ChunkStore& store,
                          ChunkId chunk,
                          const std::vector<wire::Relative>& at_joiner,
                          uint32_t first,
                          uint32_t count) {
    using store::kUnitBlocks;
    // Each part costs the joiner a sync. It deduplicates received data anyway.
    constexpr ptrdiff_t kPartsMax = 8;
    const uint32_t unit = first / kUnitBlocks, units = count / kUnitBlocks;
    if (at_joiner.empty() || first % kUnitBlocks != 0 || units == 0) return {count, {}};
    const std::vector<uint64_t> own = store::Sharing::locations(store, chunk, unit, units);
    std::vector<const wire::Relative*> source(units);
    for (const wire::Relative& relative : at_joiner) {
        const ChunkId id{relative.chunk()};
        const auto meta = store.meta(id);
        if (!meta || meta->applied != from_wire(&relative.applied())) continue;
        const std::vector<uint64_t> other = store::Sharing::locations(store, id, unit, units);
        for (uint32_t i = 0; i < units; ++i) {
            if (source[i] == nullptr && own[i] != 0 && own[i] == other[i]) source[i] = &relative;
        }
    }
    const wire::Relative* head = source.front();
    uint32_t same = 1;
    while (same < units && source[same] == head) ++same;
    if (std::unique(source.begin(), source.end()) - source.begin() > kPartsMax) return {count, {}};
    if (head == nullptr) return {same == units ? count : same * kUnitBlocks, {}};
    return {same * kUnitBlocks, *head};
}

}  // namespace lumeofs::replication

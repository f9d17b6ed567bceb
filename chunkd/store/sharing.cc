// SPDX-License-Identifier: Apache-2.0
#include "chunkd/store/sharing.h"

#include "chunkd/store/disk.h"

namespace lumeofs::store {

ChunkId Sharing::any_relative(const ChunkStore& store, ChunkId chunk, const Lineage& lineage) {
    std::vector<ChunkId> most;
    for (const auto& disk : store.disks_) {
        std::vector<ChunkId> found = disk->chunks().relatives(chunk, lineage, 0);
        if (disk->health().ok() && found.size() > most.size()) most = std::move(found);
    }
    return most.empty() ? ChunkId{} : most.front();
}

std::vector<ChunkListing> Sharing::relatives(const ChunkStore& store, ChunkId chunk) {
    std::vector<ChunkListing> found;
    Disk* disk = store.find(chunk);
    const Chunk* own = disk != nullptr ? disk->chunks().in_memory({0, chunk}) : nullptr;
    if (own == nullptr) return found;
    for (const ChunkId id : disk->chunks().relatives(chunk, own->meta.lineage, 0))
        disk->chunks().list(ChunkId{id.value - 1}, 1, found);
    return found;
}

std::vector<uint64_t> Sharing::locations(const ChunkStore& store,
                                         ChunkId chunk,
                                         uint32_t first,
                                         uint32_t count) {
    std::vector<uint64_t> found(count);
    Disk* disk = store.find(chunk);
    const Chunk* own = disk != nullptr ? disk->chunks().in_memory({0, chunk}) : nullptr;
    if (own == nullptr || !own->has_tables(first * kUnitBlocks, (first + count) * kUnitBlocks))
        return found;
    for (uint32_t unit = first; unit < first + count; ++unit) {
        bool whole = own->unit_of(unit) != kNoUnit && !own->has_image_in(unit);
        for (uint32_t i = 0; whole && i < kUnitBlocks; ++i)
            whole = !is_hole_sum(own->home_sum(unit * kUnitBlocks + i));
        if (whole)
            found[unit - first] = (uint64_t{disk->health().disk()} + 1) << 32 | own->unit_of(unit);
    }
    return found;
}

}  // namespace lumeofs::store

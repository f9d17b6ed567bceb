// SPDX-License-Identifier: Apache-2.0
#include "chunkd/store/chunks/duplicates.h"

#include <algorithm>

namespace lumeofs::store {

bool is_shareable(const Chunk& owner, uint32_t chunk_unit, const Home& home) {
    const uint32_t unit = owner.unit_of(chunk_unit);
    return unit != kNoUnit && home.can_share(unit) && !owner.has_image_in(chunk_unit) &&
           !owner.carried.contains(chunk_unit);
}

bool has_sums(const Chunk& owner, uint32_t chunk_unit, const uint64_t* sums, bool salted) {
    const Page* page = owner.page_of(chunk_unit * kUnitBlocks);
    if (page == nullptr) return false;
    for (uint32_t i = 0, block = chunk_unit * kUnitBlocks; i < kUnitBlocks; ++i, ++block) {
        const uint64_t sum = salted ? sums[i] : stored_sum(sums[i], owner.salt(), block);
        if (page->sum(block % kBlocksPerPage) != sum || is_hole_sum(sum) || sum == kUnknownSum)
            return false;
    }
    return true;
}

Duplicates::Duplicates(ChunkTable& chunks,
                       const Home& home,
                       const Chunk& chunk,
                       uint32_t first_block,
                       uint32_t end_block)
    : home_(home) {
    const uint64_t end = uint64_t{end_block} * kBlock;
    for (const ChunkId id : chunks.relatives(chunk.meta.chunk, chunk.meta.lineage, end)) {
        const Chunk* other = chunks.in_memory({0, id});
        if (other != nullptr && other->has_tables(first_block, end_block))
            relatives_.push_back(other);
    }
}

std::vector<const Chunk*> Duplicates::find(uint32_t chunk_unit,
                                           const uint64_t* sums,
                                           bool salted) const {
    const auto unit_of = [chunk_unit](const Chunk* one) { return one->unit_of(chunk_unit); };
    std::vector<const Chunk*> found;
    for (const Chunk* other : relatives_) {
        if (std::ranges::count(found, unit_of(other), unit_of) == 0 &&
            has_sums(*other, chunk_unit, sums, salted) && is_shareable(*other, chunk_unit, home_))
            found.push_back(other);
    }
    return found;
}

}  // namespace lumeofs::store

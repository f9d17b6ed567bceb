// SPDX-License-Identifier: Apache-2.0
#include "chunkd/store/disk/sharing.h"

#include "chunkd/store/disk/disk.h"
#include "common/base/thin_out.h"

namespace lumeofs::store {
namespace {

constexpr size_t kSamplesPerGroup = 4;
constexpr size_t kGroupSamplesMax = size_t{1} << 18;  // per disk

}  // namespace

std::vector<uint32_t> Sharing::units(Disk& disk, const ChunkKey& key) {
    std::vector<uint32_t> found;
    const Chunk* chunk = disk.chunks().in_memory(key);
    if (chunk == nullptr) return found;
    for (const auto& page : chunk->pages) {
        if (page) std::ranges::remove_copy(page->units(), std::back_inserter(found), kNoUnit);
    }
    return found;
}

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
    std::erase_if(found, [own](const ChunkListing& one) {
        return (one.lineage.family ? one.lineage.family : one.chunk) != own->salt();
    });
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

double Sharing::share(const ChunkStore& store, ChunkId chunk, uint32_t owners) {
    Disk* disk = store.find(chunk);
    if (disk == nullptr) return 1;
    const std::vector<uint32_t> own = units(*disk, {0, chunk});
    double sum = 0;
    for (const uint32_t unit : own)
        sum += std::min(1.0, double(owners) / disk->home().live_owners(unit));
    return own.empty() ? 1 : sum / double(own.size());
}

ChunkId Sharing::group(ChunkStore& store, ChunkId chunk) {
    Disk* disk = store.find(chunk);
    return disk == nullptr ? ChunkId{} : group(*disk, {0, chunk});
}

ChunkId Sharing::group(Disk& disk, const ChunkKey& key) {
    std::map<uint32_t, ChunkId>& samples = disk.group_samples();
    std::vector<uint32_t> shared;
    std::vector<ChunkId> hits;
    for (const uint32_t unit : units(disk, key)) {
        if (const auto hit = samples.find(unit); hit != samples.end()) hits.push_back(hit->second);
        if (disk.home().is_shared(unit)) shared.push_back(unit);
    }
    if (hits.empty() && shared.empty()) return {};
    const ChunkId found = hits.empty() ? key.id : std::ranges::min(hits);
    if (hits.size() >= kSamplesPerGroup || shared.empty()) return found;
    thin_out_if_full(samples, kGroupSamplesMax);
    for (size_t i = 0; i < kSamplesPerGroup; ++i)
        samples[shared[(2 * i + 1) * shared.size() / (2 * kSamplesPerGroup)]] = found;
    return found;
}

ChunkId Sharing::any_in_group(const ChunkStore& store, ChunkId group) {
    return group ? any_relative(store, {}, {group, ChunkTable::kGroupBranch}) : ChunkId{};
}

void Sharing::join_group(ChunkStore& store, ChunkId chunk, ChunkId group) {
    if (Disk* disk = store.find(chunk))
        disk->chunks().add_to_family(chunk, {group, ChunkTable::kGroupBranch});
}

}  // namespace lumeofs::store

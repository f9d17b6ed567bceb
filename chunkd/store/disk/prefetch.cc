// SPDX-License-Identifier: Apache-2.0
#include "chunkd/store/disk/prefetch.h"

#include <array>

#include "chunkd/store/chunks/duplicates.h"

namespace lumeofs::store {
namespace {

// An access this large is probably part of a stream, so one seek loads the following pages too.
constexpr uint32_t kStreamBlocks = 64;

bool is_unloaded(const Chunk& chunk, uint32_t page) {
    return !chunk.pages[page] && chunk.page_at[page].bytes != 0;
}

bool lacks_counts(const Chunk* chunk) {
    for (uint32_t page = 0; chunk != nullptr && page < kPagesPerChunk; ++page) {
        if (!chunk->counted[page] && is_unloaded(*chunk, page)) return true;
    }
    return false;
}

bool has_tables(const Chunk* chunk, uint32_t first, uint32_t end) {
    return chunk != nullptr && chunk->has_tables(first, end);
}

}  // namespace

bool Prefetch::load_tables(
    const ChunkKey& key, uint32_t first, uint32_t end, IoPriority priority, const Task& retry) {
    if (chunks_.unloaded(key, first, end).empty()) return true;
    if (!files_.fetch(chunks_.unloaded(key, 0, 0), priority, retry)) return false;
    const Result<Chunk*> chunk = chunks_.load(key);
    if (!chunk) return true;
    if (end - first >= kStreamBlocks) end = kChunkBlocks;
    if (!files_.fetch(chunks_.unloaded(key, first, end), priority, retry)) return false;
    ignore(chunks_.load_pages(**chunk, first, end), "the access fails in the same way");
    return true;
}

// A change reads the blocks that it covers in part, and copies shared units that it covers in part.
void Prefetch::add_edge(const Chunk& chunk, uint64_t edge, std::vector<FileRange>& ranges) const {
    if (edge % kUnitBytes == 0) return;
    const auto block = static_cast<uint32_t>(edge / kBlock), unit = block / kUnitBlocks;
    if (home_.is_shared(chunk.unit_of(unit))) {
        for (uint32_t i = 0; i < kUnitBlocks; ++i)
            blocks_.add_range(chunk.newest(unit * kUnitBlocks + i), ranges);
    } else if (edge % kBlock != 0) {
        blocks_.add_ranges(chunk, block, block + 1, ReadView::newest, ranges);
    }
}

// A clone copies the units of its origin that it cannot share, and verifies those in doubt.
void Prefetch::add_unshared(const Chunk& origin,
                            uint32_t first,
                            uint32_t end,
                            std::vector<FileRange>& ranges) const {
    const bool is_doubted = chunks_.doubt(origin.meta.chunk) != Doubt::none;
    for (uint32_t unit = first / kUnitBlocks; unit * kUnitBlocks < end; ++unit) {
        const uint32_t from = std::max(first, unit * kUnitBlocks),
                       to = std::min(end, (unit + 1) * kUnitBlocks);
        if (is_doubted || to - from < kUnitBlocks || !is_shareable(origin, unit, home_))
            blocks_.add_ranges(origin, from, to, ReadView::newest, ranges);
    }
}

// New blocks are compared with those of relatives. False: their tables are being loaded.
bool Prefetch::add_duplicates(const Access& access,
                              const Task& retry,
                              std::vector<FileRange>& ranges) {
    const Chunk* chunk = chunks_.in_memory({0, access.chunk});
    if (chunk == nullptr || access.plain.empty() || chunks_.has({0, access.origin}) ||
        access.offset / kBlock + access.plain.size() > kChunkBlocks)
        return true;
    const auto first = static_cast<uint32_t>(access.offset / kBlock);
    const auto end = first + static_cast<uint32_t>(access.plain.size());
    for (const ChunkId id :
         chunks_.relatives(access.chunk, chunk->meta.lineage, uint64_t{end} * kBlock)) {
        if (health_.ok() && !load_tables({0, id}, first, end, access.priority, retry)) return false;
    }
    chunk = chunks_.in_memory({0, access.chunk});  // loading may have evicted it
    if (chunk == nullptr) return true;
    const Duplicates duplicates(chunks_, home_, *chunk, first, end);
    for (uint32_t unit = first / kUnitBlocks; unit * kUnitBlocks < end; ++unit) {
        const uint32_t block = unit * kUnitBlocks;
        std::vector<const Chunk*> owners;
        if (block >= first && block + kUnitBlocks <= end) {
            owners = duplicates.find(unit, &access.plain[block - first]);
        } else if (chunk->has_tables(first, end) && home_.is_shared(chunk->unit_of(unit))) {
            // A repair extends to the whole unit (partial_units.h), and restores its checksums.
            std::array<uint64_t, kUnitBlocks> sums{};
            for (uint32_t i = 0; i < kUnitBlocks; ++i) sums[i] = chunk->home_sum(block + i);
            owners = duplicates.find(unit, sums.data(), true);
        }
        for (const Chunk* owner : owners) {
            for (uint32_t i = 0; i < kUnitBlocks; ++i)
                blocks_.add_range(owner->newest(block + i), ranges);
        }
    }
    return true;
}

bool Prefetch::prepare(const Access& access, const Task& retry, uint64_t trash) {
    using enum Access::Use;
    const uint64_t from = std::min(access.offset, kChunkSize);
    const uint64_t to = from + std::min(access.length, kChunkSize - from);
    const auto first = static_cast<uint32_t>(from / kBlock);
    const auto end = static_cast<uint32_t>((to + kBlock - 1) / kBlock);
    const ChunkKey key{trash, access.chunk};
    if (!health_.ok()) return true;
    if (!load_tables(key, first, end, access.priority, retry)) return false;
    // The reply to a write counts the blocks of the whole chunk.
    if ((access.use == write || access.use == change) && health_.ok() &&
        lacks_counts(chunks_.in_memory(key)) &&
        !load_tables(key, 0, kChunkBlocks, access.priority, retry))
        return false;
    if (access.origin && health_.ok() &&
        !load_tables({0, access.origin}, first, end, access.priority, retry))
        return false;
    std::vector<FileRange> ranges;
    if (!add_duplicates(access, retry, ranges)) return false;
    const Chunk* chunk = chunks_.in_memory(key);
    if (!health_.ok() || from == to) return true;
    const Chunk* origin = access.origin ? chunks_.in_memory({0, access.origin}) : nullptr;
    if (to - from <= kMaxIoBytes && has_tables(origin, first, end))
        add_unshared(*origin, first, end, ranges);
    // Disk::prepare() asks for tables before a background write.
    if (access.use == tables) return files_.fetch(ranges, IoPriority::background, retry);
    if (!has_tables(chunk, first, end)) return files_.fetch(ranges, access.priority, retry);
    if (access.use == change || access.use == write) {
        add_edge(*chunk, from, ranges);
        if (ranges.empty() || to / kBlock != first) add_edge(*chunk, to, ranges);
    } else if (to - from <= 2 * kMaxIoBytes) {
        blocks_.bypass_cache(access.use == verify);
        blocks_.add_ranges(*chunk, first, end, access.view, ranges);
        blocks_.bypass_cache(false);
    }
    if (ranges.empty()) return true;
    const bool is_timed = access.priority == IoPriority::user;
    return files_.fetch(ranges, access.priority, [this, retry, is_timed, began = loop_.now()] {
        if (is_timed) health_.reads.times.add(loop_.now() - began, loop_.now());
        retry();
    });
}

}  // namespace lumeofs::store

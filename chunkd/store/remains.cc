// SPDX-License-Identifier: Apache-2.0
#include "chunkd/store/remains.h"

#include <algorithm>
#include <optional>

#include "chunkd/store/disk/disk.h"

namespace lumeofs::store {
namespace {

// Of shards, which have no writes, a whole one has the higher epoch.
bool is_later_copy(const ChunkMeta& one, const ChunkMeta& other) {
    return std::pair(one.applied, one.epoch) > std::pair(other.applied, other.epoch);
}

}  // namespace

std::vector<StoredAt> Remains::locate(ChunkStore& store, ChunkId chunk) {
    std::vector<StoredAt> copies;
    for (uint32_t disk = 0; disk < store.disks_.size(); ++disk) {
        const ChunkTable& table = store.disks_[disk]->chunks();
        if (!store.disks_[disk]->health().ok()) continue;
        if (table.shows({0, chunk})) copies.push_back({disk, 0, chunk});
        for (const uint64_t trash : table.numbers_in_trash(chunk))
            copies.push_back({disk, trash, chunk});
    }
    return copies;
}

void Remains::prepare(ChunkStore& store,
                      std::vector<StoredAt> copies,
                      const Extent& range,
                      const Task& done) {
    const auto left = std::make_shared<std::vector<StoredAt>>(std::move(copies));
    const Task retry = [=, &store] { prepare(store, std::move(*left), range, done); };
    for (; !left->empty(); left->pop_back()) {
        const StoredAt at = left->back();
        if (at.disk >= store.disks_.size()) continue;
        Disk& disk = *store.disks_[at.disk];
        const Access access{at.chunk, range.offset, range.length, Access::Use::read};
        if (!disk.prefetch().prepare(access, retry, at.trash)) return;
    }
    done();
}

Result<Remains> Remains::find(ChunkStore& store, ChunkId chunk) {
    std::optional<Remains> best;
    if (const auto living = store.meta(chunk); living && store.doubt(chunk) == Doubt::none)
        best = Remains{0, *living};
    for (const auto& disk : store.disks_) {
        for (const uint64_t number : disk->chunks().numbers_in_trash(chunk)) {
            const Result<Chunk*> removed = disk->chunks().load({number, chunk});
            if (removed && (!best || is_later_copy((*removed)->meta, best->meta)))
                best = Remains{number, (*removed)->meta};
        }
    }
    if (best) return *best;
    return Status(Errc::not_found, "nothing is left of chunk " + chunk.to_string());
}

Result<BlockData> Remains::read(
    ChunkStore& store, ChunkId chunk, uint64_t trash, uint64_t offset, uint64_t length) {
    // Each disk numbers its own trash, so a copy that a move left there may have this number too.
    Disk* best = nullptr;
    ChunkMeta best_meta;
    for (const auto& disk : store.disks_) {
        if (!disk->health().ok() || !disk->chunks().shows({trash, chunk})) continue;
        const Result<Chunk*> copy = disk->chunks().load({trash, chunk});
        if (!copy || (best != nullptr && !is_later_copy((*copy)->meta, best_meta))) continue;
        best = disk.get();
        best_meta = (*copy)->meta;
    }
    if (best != nullptr) return best->read(chunk, offset, length, ReadView::newest, nullptr, trash);
    return Status(Errc::not_found, "chunk " + chunk.to_string() + " has just gone");
}

std::vector<StoredCopy> Remains::list(ChunkStore& store, const StoredAt& after, size_t max) {
    std::vector<StoredCopy> copies;
    for (uint32_t number = after.disk; number < store.disks_.size(); ++number) {
        Disk& disk = *store.disks_[number];
        if (!disk.health().ok()) continue;
        const ChunkKey from =
            number == after.disk ? ChunkKey{after.trash, after.chunk} : ChunkKey{};
        for (const auto& [key, summary] : disk.chunks().summaries(from, max - copies.size())) {
            StoredCopy& copy = copies.emplace_back();
            copy.at = {number, key.trash, key.id};
            copy.meta.epoch = summary.epoch;
            copy.meta.applied = summary.applied;
        }
    }
    return copies;
}

Result<StoredCopy> Remains::load(ChunkStore& store, const StoredAt& at) {
    if (at.disk >= store.disks_.size()) return Status(Errc::not_found, "no such disk");
    ChunkTable& table = store.disks_[at.disk]->chunks();
    LFS_ASSIGN(const Chunk* const chunk, table.load({at.trash, at.chunk}));
    return StoredCopy{
        at, chunk->meta, chunk->whole_after < table.losses(), !chunk->sessions.empty()};
}

std::vector<ChunkId> Remains::undelete(ChunkStore& store, const std::vector<StoredAt>& copies) {
    std::vector<ChunkId> restored;
    for (uint32_t number = 0; number < store.disks_.size(); ++number) {
        Disk& disk = *store.disks_[number];
        ChunkTable& table = disk.chunks();
        if (std::ranges::count(copies, number, &StoredAt::disk) == 0 || !disk.health().ok() ||
            !disk.checkpoint_now().is_ok())
            continue;
        const size_t first = restored.size();
        for (const StoredAt& at : copies) {
            const ChunkKey key{at.trash, at.chunk};
            if (at.disk != number || store.has(at.chunk) || table.has({0, at.chunk}) ||
                !table.shows(key) || !table.load(key))
                continue;
            disk.reclaimer().uncount(key);
            table.take_from_trash(key);
            restored.push_back(at.chunk);
        }
        if (disk.checkpoint_now().is_ok()) continue;
        for (; restored.size() > first; restored.pop_back())
            ignore(disk.remove(restored.back(), {}), "on disk it is still in the trash");
    }
    return restored;
}

}  // namespace lumeofs::store

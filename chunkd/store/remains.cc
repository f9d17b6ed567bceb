// SPDX-License-Identifier: Apache-2.0
#include "chunkd/store/remains.h"

#include <optional>

#include "chunkd/store/disk.h"

namespace lumeofs::store {

Result<Remains> Remains::find(ChunkStore& store, ChunkId chunk) {
    std::optional<Remains> best;
    if (const auto living = store.meta(chunk); living && store.doubt(chunk) == Doubt::none)
        best = Remains{0, *living};
    // Of shards, which have no writes, a whole one has the higher epoch.
    const auto rank = [](const ChunkMeta& meta) { return std::pair(meta.applied, meta.epoch); };
    for (const auto& disk : store.disks_) {
        for (const uint64_t number : disk->chunks().numbers_in_trash(chunk)) {
            const Result<Chunk*> removed = disk->chunks().load({number, chunk});
            if (removed && (!best || rank((*removed)->meta) > rank(best->meta)))
                best = Remains{number, (*removed)->meta};
        }
    }
    if (best) return *best;
    return Status(Errc::not_found, "nothing is left of chunk " + chunk.to_string());
}

Result<BlockData> Remains::read(
    ChunkStore& store, ChunkId chunk, uint64_t trash, uint64_t offset, uint64_t length) {
    for (const auto& disk : store.disks_) {
        if (disk->health().ok() && disk->chunks().has({trash, chunk}))
            return disk->read(chunk, offset, length, ReadView::newest, nullptr, trash);
    }
    return Status(Errc::not_found, "chunk " + chunk.to_string() + " has just gone");
}

}  // namespace lumeofs::store

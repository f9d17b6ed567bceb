// SPDX-License-Identifier: Apache-2.0
#include "chunkd/store/checkpoint.h"

#include <algorithm>

#include "common/base/assert.h"
#include "common/base/checksum.h"
#include "common/base/planted_bug.h"

namespace lumeofs::store {
namespace {

constexpr uint64_t kMaxRun = 256;

}  // namespace

Status Checkpoint::begin() {
    from_ = wal_.head();
    keys_.assign(chunks_.dirty().begin(), chunks_.dirty().end());
    return log_.vouch_for_log();
}

Status Checkpoint::carry_some(size_t most, bool* done, const Enough& enough) {
    const std::pair start(next_key_, next_block_);
    std::vector<Item> items;
    while (next_key_ < keys_.size() && items.size() < most) {
        const Chunk* chunk = chunks_.in_memory(keys_[next_key_]);
        if (chunk) gather(*chunk, from_.number - 1, most, items);
        if (!chunk || next_block_ >= kChunkBlocks) {
            ++next_key_;
            next_block_ = 0;
        }
    }
    LFS_ASSIGN(const bool all, carry(items, enough));
    // Written images have left the overlay, so gathering again finds only the others.
    if (!all) std::tie(next_key_, next_block_) = start;
    *done = next_key_ >= keys_.size();
    return ok_status();
}

// Adds the images of batches up to `upto` from next_block_ on, whole units at a time, until there
// are `most` items; then next_block_ is where to go on, kChunkBlocks at the end. Blocks of these
// units that hold nothing at home become gaps: writing zeros there makes one run of two.
void Checkpoint::gather(const Chunk& chunk, uint64_t upto, size_t most, std::vector<Item>& items) {
    auto it = chunk.overlay.lower_bound(next_block_);
    while (items.size() < most) {
        while (it != chunk.overlay.end() && it->second.batch > upto) ++it;
        if (it == chunk.overlay.end()) {
            next_block_ = kChunkBlocks;
            return;
        }
        const uint32_t unit = it->first / kUnitBlocks;
        const uint32_t home_unit = chunk.unit_of(unit);
        LFS_ASSERT(home_unit != kNoUnit);  // reserved when the image was admitted
        LFS_ASSERT(!home_.is_shared(home_unit));
        for (uint32_t i = 0; i < kUnitBlocks; ++i) {
            const uint32_t block = unit * kUnitBlocks + i;
            auto image = chunk.overlay.find(block);
            const bool carried = image != chunk.overlay.end() && image->second.batch <= upto;
            if (!carried && !is_hole_sum(chunk.home_sum(block))) continue;
            items.push_back({uint64_t{home_unit} * kUnitBlocks + i, chunk.key(), block, carried});
        }
        next_block_ = (unit + 1) * kUnitBlocks;
        it = chunk.overlay.lower_bound(next_block_);
    }
}

Result<bool> Checkpoint::carry(std::vector<Item>& items, const Enough& enough) {
    std::sort(items.begin(), items.end(), [](const Item& a, const Item& b) {
        return a.home_block < b.home_block;
    });
    for (size_t first = 0, end = 0; first < items.size(); first = end) {
        const uint64_t home_block = items[first].home_block;
        const size_t room = std::min<uint64_t>(kMaxRun, home_.contiguous(home_block));
        end = first + 1;
        while (end < items.size() && end - first < room &&
               items[end].home_block == home_block + (end - first)) {
            ++end;
        }
        LFS_TRY(carry_run(items.data() + first, end - first));
        const auto images =
            std::ranges::count_if(items.data() + first, items.data() + end, &Item::carried);
        if (images > 0 && enough && enough(static_cast<size_t>(images))) return end == items.size();
    }
    return true;
}

Status Checkpoint::carry_run(const Item* items, size_t count) {
    Buffer data = Buffer::allocate(count * kBlock);
    std::memset(data.mutable_data(), 0, data.size());
    for (size_t i = 0; i < count; ++i) {
        Chunk& chunk = *chunks_.in_memory(items[i].chunk);
        LFS_TRY(keep_undo(chunk, items[i].block, items[i].home_block));
        if (!items[i].carried) continue;
        // An image that went bad is carried home as it is: its checksum goes with it, so that every
        // reader is told, and another member can repair it.
        LFS_TRY(blocks_.read_as_is(
            chunk, items[i].block, data.mutable_view().subspan(i * kBlock, kBlock)));
    }
    LFS_TRY(blocks_.write_home(items[0].home_block, data));
    blocks_.keep(items[0].home_block, data);
    for (size_t i = 0; i < count; ++i) {
        if (!items[i].carried) continue;
        Chunk& chunk = *chunks_.in_memory(items[i].chunk);
        auto it = chunk.overlay.find(items[i].block);
        chunk.set_home_sum(items[i].block, it->second.sum);
        chunk.overlay.erase(it);
        chunk.carried = true;
    }
    return ok_status();
}

// Before a home block is overwritten: undo that may still be asked for what it holds gets it into
// memory.
Status Checkpoint::keep_undo(Chunk& chunk, uint32_t block, uint64_t home_block) {
    auto it = chunk.undo.find(block);
    if (it == chunk.undo.end()) return ok_status();
    for (Undo& undo : it->second) {
        Version& version = undo.before;
        if (version.kind != Version::Kind::home || version.home_block != home_block) continue;
        Buffer image = Buffer::allocate(kBlock);
        LFS_ASSIGN(const bool good,
                   blocks_.read_one(chunk.meta.chunk, block, version, image.mutable_view()));
        version.kind = good ? Version::Kind::image : Version::Kind::lost;
        version.image = image;
        version.batch = 0;
    }
    return ok_status();
}

// The same for images in the part of the log that is about to be cut.
Status Checkpoint::keep_undo_images(uint64_t upto) {
    for (Chunk* chunk : chunks_.in_memory()) {
        for (auto& [block, list] : chunk->undo) {
            for (Undo& undo : list) {
                Version& version = undo.before;
                if (version.kind != Version::Kind::image || !version.image.empty() ||
                    version.batch > upto) {
                    continue;
                }
                Buffer image = Buffer::allocate(kBlock);
                LFS_ASSIGN(
                    const bool good,
                    blocks_.read_one(chunk->meta.chunk, block, version, image.mutable_view()));
                if (!good) version.kind = Version::Kind::lost;
                version.image = image;
            }
        }
    }
    return ok_status();
}

// Removed chunks are never redone from the log, so no byte of them may be in the log only.
Status Checkpoint::carry_trash() {
    for (const ChunkKey& key : chunks_.dirty()) {
        const Chunk& chunk = *chunks_.in_memory(key);
        if (key.trash == 0 || chunk.overlay.empty()) continue;
        LFS_TRY(log_.vouch_for_log());
        std::vector<Item> items;
        next_block_ = 0;
        gather(chunk, UINT64_MAX, SIZE_MAX, items);
        LFS_TRY(carry(items));
    }
    return ok_status();
}

Status Checkpoint::finish() {
    const uint64_t upto = from_.number - 1;
    LFS_TRY(carry_trash());
    if (!planted_bug("store.index_before_home")) LFS_TRY(home_.sync_all());  // [15]
    LFS_TRY(keep_undo_images(upto));
    LFS_TRY(index_.write(from_, wal_.last_synced()));
    // From here on the index in force names nothing older than this moment.
    wal_.cut(upto);
    home_.release_limbo([this](const Home::Freed& freed) {
        const Chunk* chunk = chunks_.in_memory({0, freed.chunk});
        return chunk && chunk->meta.commit_point < freed.by;
    });
    chunks_.trim(upto);
    return index_.fill_ballast();
}

}  // namespace lumeofs::store

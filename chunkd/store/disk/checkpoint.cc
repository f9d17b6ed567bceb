// SPDX-License-Identifier: Apache-2.0
#include "chunkd/store/disk/checkpoint.h"

#include <algorithm>

#include "common/base/assert.h"
#include "common/base/checksum.h"

namespace lumeofs::store {
namespace {

constexpr uint64_t kMaxRun = 256;

}  // namespace

Status Checkpoint::begin() {
    from_ = wal_.head();
    keys_.assign(chunks_.dirty().begin(), chunks_.dirty().end());
    for (const ChunkKey& key : keys_) images_left_ += chunks_.in_memory(key)->overlay.size();
    return log_.vouch_for_log();
}

std::vector<Checkpoint::Item> Checkpoint::next_items(size_t most) {
    std::vector<Item> items;
    while (next_key_ < keys_.size() && items.size() < most) {
        const Chunk* chunk = chunks_.in_memory(keys_[next_key_]);
        if (chunk) gather(*chunk, from_.number - 1, most, items);
        if (!chunk || next_block_ >= kChunkBlocks) {
            ++next_key_;
            next_block_ = 0;
        }
    }
    return items;
}

bool Checkpoint::prepare_carry(size_t most, const Task& retry) {
    const std::pair start(next_key_, next_block_);
    const std::vector<Item> items = next_items(most);
    std::tie(next_key_, next_block_) = start;
    std::vector<FileRange> ranges;
    std::vector<Version*> in_log;
    for (const Item& item : items) {
        Chunk& chunk = *chunks_.in_memory(item.chunk);
        if (const auto undo = chunk.undo.find(item.block); undo != chunk.undo.end()) {
            for (const Undo& one : undo->second) blocks_.add_range(one.before, ranges);
        }
        if (item.carried) in_log.push_back(&chunk.overlay.at(item.block));
    }
    return load_images(in_log, std::move(ranges), retry);
}

// The images stay in memory: a slice may write only a few, and should not fetch the others again.
bool Checkpoint::load_images(const std::vector<Version*>& images,
                             std::vector<FileRange> more,
                             const Task& retry) {
    for (const Version* image : images) blocks_.add_range(*image, more);
    if (!files_.fetch(more, IoPriority::user, retry)) return false;
    for (Version* image : images) {
        if (!image->image.empty()) continue;
        Buffer bytes = Buffer::allocate(kBlock);
        if (blocks_.read_unverified(*image, bytes.mutable_view()).is_ok()) image->image = bytes;
    }
    return true;
}

Result<bool> Checkpoint::prepare_finish(const Task& retry) {
    std::vector<Version*> images;
    for (Chunk* chunk : chunks_.in_memory()) {
        for (auto& [block, list] : chunk->undo) {
            for (Undo& undo : list) {
                if (undo.before.kind == Version::Kind::image) images.push_back(&undo.before);
            }
        }
        if (chunk->trash == 0) continue;
        for (auto& [block, image] : chunk->overlay) images.push_back(&image);
    }
    // Once is enough, and an unreadable image must not be fetched for ever.
    has_images_ = has_images_ || load_images(images, {}, retry);
    return has_images_ ? index_.prepare(retry) : false;
}

Status Checkpoint::carry_some(size_t most, bool* done, const Enough& enough) {
    const std::pair start(next_key_, next_block_);
    std::vector<Item> items = next_items(most);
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
        chunk.carried.insert(items[i].block / kUnitBlocks);
        if (images_left_ > 0) --images_left_;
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
        LFS_ASSIGN(const bool good, blocks_.read_one(chunk, block, version, image.mutable_view()));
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
                LFS_ASSIGN(const bool good,
                           blocks_.read_one(*chunk, block, version, image.mutable_view()));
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
    LFS_TRY(home_.sync_all());  // [15]
    LFS_TRY(keep_undo_images(upto));
    LFS_TRY(index_.write(from_, wal_.last_synced()));
    // From here on the index in force names nothing older than this moment.
    wal_.cut(upto);
    home_.release_limbo([this](const Home::Freed& freed) {
        const Chunk* chunk = chunks_.in_memory({0, freed.chunk});
        return chunk && chunk->meta.commit_point < freed.by;
    });
    chunks_.trim(upto);
    index_.fill_ballast_later();
    return ok_status();
}

}  // namespace lumeofs::store

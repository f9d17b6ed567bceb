// SPDX-License-Identifier: Apache-2.0
#include "chunkd/store/chunks/blocks.h"

#include <fmt/format.h>

#include <algorithm>

#include "common/base/checksum.h"
#include "common/base/log.h"

namespace lumeofs::store {
namespace {

constexpr size_t kUnreadableMax = 1000;

uint64_t zero_block_sum() {
    static const uint64_t sum = checksum(Bytes(kBlock, 0));
    return sum;
}

Status bad_blocks_error(ChunkId chunk, const std::vector<uint32_t>& bad) {
    std::string text = fmt::format("chunk {}: blocks that do not verify:", chunk.value);
    for (size_t i = 0; i < bad.size() && i < 16; ++i) text += fmt::format(" {}", bad[i]);
    if (bad.size() > 16) text += fmt::format(" and {} more", bad.size() - 16);
    return Status(Errc::corrupt, text);
}

}  // namespace

void Blocks::add_range(const Version& version, std::vector<FileRange>& ranges) const {
    const bool is_home = version.kind == Version::Kind::home;
    if (!is_home && (version.kind != Version::Kind::image || !version.image.empty())) return;
    const FileRange range =
        is_home ? home_.range(version.home_block) : wal_.image_range(version.place);
    if (range.file == nullptr) return;
    FileRange* last = ranges.empty() ? nullptr : &ranges.back();
    if (!last || last->file != range.file || last->offset + last->length != range.offset)
        return ranges.push_back(range);
    last->length += range.length;
}

void Blocks::add_ranges(const Chunk& chunk,
                        uint32_t first,
                        uint32_t end,
                        ReadView view,
                        std::vector<FileRange>& ranges) const {
    for (uint32_t block = first; block < end; ++block) {
        const Version version =
            view == ReadView::newest ? chunk.newest(block) : chunk.committed(block);
        const bool is_cached = version.kind == Version::Kind::home && !bypass_cache_ &&
                               cache_.find(version.home_block);
        if (!is_cached) add_range(version, ranges);
    }
}

Status Blocks::read_unverified(const Version& version, MutableView out) {
    switch (version.kind) {
        case Version::Kind::home: return home_.read(version.home_block, out);
        case Version::Kind::image:
            if (version.image.empty()) return wal_.read_image(version.place, out);
            std::memcpy(out.data(), version.image.data(), kBlock);
            return ok_status();
        case Version::Kind::hole:
        case Version::Kind::lost: break;
    }
    std::memset(out.data(), 0, out.size());
    return ok_status();
}

Result<bool> Blocks::read_one(const Chunk& chunk,
                              uint32_t block,
                              const Version& version,
                              MutableView out) {
    const Status status = read_unverified(version, out);
    if (status.is_ok()) return stored_sum(checksum(out), chunk.salt(), block) == version.sum;
    if (status.code() == Errc::corrupt) return false;
    if (unreadable_.insert({chunk.meta.chunk, block}).second) {
        LFS_LOG(warn, "disk {}: {}", health_.disk(), status.to_string());
    }
    if (unreadable_.size() > kUnreadableMax) return health_.require(status);
    return false;
}

Status Blocks::read_as_is(const Chunk& chunk, uint32_t block, MutableView out) {
    const ChunkId id = chunk.meta.chunk;
    LFS_ASSIGN(const bool good, read_one(chunk, block, chunk.overlay.at(block), out));
    if (!good) bad_.note(id, block);
    return ok_status();
}

Status Blocks::write_home(uint64_t home_block, const Buffer& data) {
    cache_.erase(home_block, data.size() / kBlock);
    return home_.write(home_block, data);
}

// False: not in the cache, or not what was stored (then the disk is asked).
bool Blocks::take_cached(const Chunk& chunk,
                         uint32_t block,
                         const Version& version,
                         MutableView out) {
    const uint8_t* cached = bypass_cache_ ? nullptr : cache_.find(version.home_block);
    if (!cached) return false;
    if (stored_sum(checksum({cached, kBlock}), chunk.salt(), block) != version.sum) {
        cache_.erase(version.home_block, 1);
        return false;
    }
    std::memcpy(out.data(), cached, kBlock);
    return true;
}

// Blocks that follow each other at home are one read. If it fails each is read on its own: one that
// cannot be read is lost, and costs no other.
Status Blocks::fetch(const Chunk& chunk,
                     uint32_t first,
                     std::vector<Version>& versions,
                     MutableView out) {
    for (size_t i = 0, end = 0; i < versions.size(); i = end) {
        const Version& version = versions[i];
        end = i + 1;
        if (version.kind == Version::Kind::home) {
            const auto number = first + static_cast<uint32_t>(i);
            if (take_cached(chunk, number, version, out.subspan(i * kBlock, kBlock))) continue;
            const uint64_t room = home_.contiguous(version.home_block);
            while (end < versions.size() && versions[end].kind == Version::Kind::home &&
                   versions[end].home_block == version.home_block + (end - i) && end - i < room &&
                   (bypass_cache_ || !cache_.find(versions[end].home_block))) {
                ++end;
            }
        }
        if (read_unverified(version, out.subspan(i * kBlock, (end - i) * kBlock)).is_ok()) continue;
        for (size_t k = i; k < end; ++k) {
            const auto number = first + static_cast<uint32_t>(k);
            const MutableView block = out.subspan(k * kBlock, kBlock);
            LFS_ASSIGN(const bool good, read_one(chunk, number, versions[k], block));
            if (!good) versions[k].kind = Version::Kind::lost;
        }
    }
    return ok_status();
}

bool Blocks::verify_fetched(const Chunk& chunk, ReadView view, BlockData* blocks) {
    const auto sums = blocks->data.precomputed_checksums();
    if (sums.empty()) return false;
    auto block = static_cast<uint32_t>(blocks->first_block);
    for (const uint64_t sum : sums) {
        const Version version =
            view == ReadView::newest ? chunk.newest(block) : chunk.committed(block);
        if (stored_sum(sum, chunk.salt(), block++) != version.sum) return false;
    }
    blocks->plain.assign(sums.begin(), sums.end());
    blocks->hole.assign(sums.size(), false);
    return true;
}

Status Blocks::read(const Chunk& chunk,
                    uint32_t first,
                    ReadView view,
                    MutableView out,
                    std::vector<uint32_t>* bad,
                    BlockData* facts) {
    const ChunkId id = chunk.meta.chunk;
    std::vector<Version> versions(out.size() / kBlock);
    for (uint32_t i = 0; i < versions.size(); ++i) {
        const bool newest = view == ReadView::newest;
        versions[i] = newest ? chunk.newest(first + i) : chunk.committed(first + i);
        if (versions[i].kind == Version::Kind::lost && !newest && chunk.undo.contains(first + i)) {
            return Status(Errc::busy, "the committed state is not at hand");
        }
    }
    LFS_TRY(fetch(chunk, first, versions, out));
    std::vector<uint32_t> bad_here;
    for (uint32_t i = 0; i < versions.size(); ++i) {
        const bool hole = versions[i].kind == Version::Kind::hole;
        const MutableView block = out.subspan(uint64_t{i} * kBlock, kBlock);
        const uint64_t sum = hole ? zero_block_sum() : checksum(block);
        if (facts) facts->plain.push_back(sum);
        if (facts) facts->hole.push_back(hole);
        if (facts && versions[i].sum == kReserved) {
            facts->reserved.resize(i);
            facts->reserved.push_back(true);
        }
        const bool lost = versions[i].kind == Version::Kind::lost;
        if (hole || (!lost && stored_sum(sum, chunk.salt(), first + i) == versions[i].sum))
            continue;
        bad_here.push_back(first + i);
        std::memset(block.data(), 0, kBlock);
        bad_.note(id, first + i);
    }
    if (bad_here.empty()) return ok_status();
    if (bad) bad->insert(bad->end(), bad_here.begin(), bad_here.end());
    return bad_blocks_error(id, bad_here);
}

}  // namespace lumeofs::store

// SPDX-License-Identifier: Apache-2.0
#include "client/cache/slab.h"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <cstring>

#include "common/base/checksum.h"

namespace lumeofs::client {
namespace {

constexpr uint64_t kSlabFormat = 1;
constexpr uint64_t kPlaceUnit = 64;
constexpr uint64_t kStoredBlock = kBlockSize + sizeof(uint64_t);
constexpr size_t kRowBytes = 24, kRowChecked = 20;

uint64_t round_up_to(uint64_t bytes, uint64_t unit) { return (bytes + unit - 1) / unit * unit; }

// With the checksums.
uint64_t stored_length(uint64_t length) {
    return length + (length + kBlockSize - 1) / kBlockSize * sizeof(uint64_t);
}

uint64_t block_checksum(const CacheKey& key, uint64_t offset, View block) {
    std::array<uint8_t, 32> all{};
    put_le(all.data(), checksum(block));
    put_le(all.data() + 8, offset);
    put_le(all.data() + 16, key.name);
    put_le(all.data() + 24, key.seal);
    return checksum(all);
}

void encode_record(const CacheRecord& record, uint8_t* to) {
    for (uint64_t at = 0; at < record.data.size(); at += kBlockSize, to += kStoredBlock) {
        const View block =
            record.data.view().subspan(at, std::min(kBlockSize, record.data.size() - at));
        std::memcpy(to, block.data(), block.size());
        put_le(to + block.size(), block_checksum(record.key, record.offset + at, block));
    }
}

uint32_t row_checksum(const uint8_t* row) {
    return static_cast<uint32_t>(checksum_seeded({row, kRowChecked}, kSlabFormat));
}

void append_row(const CachedExtent& extent, uint32_t length, Bytes* rows) {
    rows->resize(rows->size() + kRowBytes);
    uint8_t* row = rows->data() + rows->size() - kRowBytes;
    put_le(row, extent.key);
    put_le(row + 8, extent.offset);
    put_le(row + 12, length);
    put_le(row + 16, extent.place);
    put_le(row + kRowChecked, row_checksum(row));
}

std::string slab_path(const std::string& dir, uint32_t slot, const char* kind) {
    return fmt::format("{}/{:03}.{}", dir, slot, kind);
}

}  // namespace

CacheKey CacheKey::of(View identity) {
    return {checksum_seeded(identity, 2 * kSlabFormat),
            checksum_seeded(identity, 2 * kSlabFormat + 1)};
}

Result<std::shared_ptr<Slab>> Slab::open(FileSystem& files,
                                         const std::string& dir,
                                         uint32_t slot,
                                         uint64_t bytes_max) {
    auto slab = std::make_shared<Slab>();
    LFS_ASSIGN(slab->data_, files.open(slab_path(dir, slot, "data"), {.direct = true}));
    LFS_ASSIGN(slab->index_, files.open(slab_path(dir, slot, "index"), {}));
    LFS_ASSIGN(const uint64_t data_bytes, slab->data_->size());
    LFS_ASSIGN(const uint64_t index_bytes, slab->index_->size());
    slab->end_ = std::min(data_bytes, bytes_max) / kBlockSize * kBlockSize;
    slab->rows_ = index_bytes / kRowBytes;
    if (slab->end_ < data_bytes) LFS_TRY(slab->data_->truncate(slab->end_));
    return slab;
}

Result<std::shared_ptr<Slab>> Slab::create(FileSystem& files,
                                           const std::string& dir,
                                           uint32_t slot) {
    remove(files, dir, slot);
    auto slab = std::make_shared<Slab>();
    OpenOptions options{.create = true, .exclusive = true};
    LFS_ASSIGN(slab->index_, files.open(slab_path(dir, slot, "index"), options));
    options.direct = true;  // the kernel caches these bytes as pages of their file
    LFS_ASSIGN(slab->data_, files.open(slab_path(dir, slot, "data"), options));
    return slab;
}

void Slab::remove(FileSystem& files, const std::string& dir, uint32_t slot) {
    for (const char* kind : {"index", "data"})
        ignore(files.remove(slab_path(dir, slot, kind)), "if it stays, create() fails");
}

uint64_t Slab::space_for(uint64_t record_length) {
    return round_up_to(stored_length(record_length), kPlaceUnit) + kRowBytes;
}

uint64_t Slab::bytes() const { return end_ + rows_ * kRowBytes; }

Result<std::vector<CachedExtent>> Slab::append(const std::vector<CacheRecord>& records,
                                               const std::vector<CachedExtent>& withdrawn) {
    Bytes rows;
    for (const CachedExtent& extent : withdrawn) append_row(extent, 0, &rows);
    std::vector<CachedExtent> extents;
    uint64_t length = 0;
    for (const CacheRecord& record : records) {
        extents.push_back({record.key.name,
                           static_cast<uint32_t>(record.offset),
                           static_cast<uint32_t>(record.data.size()),
                           static_cast<uint32_t>((end_ + length) / kPlaceUnit)});
        append_row(extents.back(), extents.back().length, &rows);
        length += round_up_to(stored_length(record.data.size()), kPlaceUnit);
    }
    if (length > 0) {
        Buffer data = Buffer::allocate(round_up_to(length, kBlockSize));
        uint8_t* const start = data.mutable_data();
        std::memset(start, 0, data.size());
        for (size_t i = 0; i < records.size(); ++i)
            encode_record(records[i], start + (extents[i].place * kPlaceUnit - end_));
        LFS_TRY(data_->write_at(end_, data.view()));
        end_ += data.size();
    }
    LFS_TRY(index_->write_at(rows_ * kRowBytes, rows));
    rows_ += rows.size() / kRowBytes;
    return extents;
}

Result<std::vector<CachedExtent>> Slab::read_rows(uint64_t first, uint64_t count) {
    Bytes rows(count * kRowBytes);
    LFS_ASSIGN(const size_t length, index_->read_at(first * kRowBytes, rows));
    std::vector<CachedExtent> extents;
    for (size_t at = 0; at + kRowBytes <= length; at += kRowBytes) {
        const uint8_t* row = rows.data() + at;
        const CachedExtent extent{get_le<uint64_t>(row),
                                  get_le<uint32_t>(row + 8),
                                  get_le<uint32_t>(row + 12),
                                  get_le<uint32_t>(row + 16)};
        if (get_le<uint32_t>(row + kRowChecked) == row_checksum(row) &&
            extent.end() <= kChunkSize &&
            extent.place * kPlaceUnit + stored_length(extent.length) <= end_)
            extents.push_back(extent);
    }
    return extents;
}

Status Slab::read(const CacheKey& key, const ExtentIndex::Piece& piece, MutableView into) {
    const CachedExtent& extent = piece.extent;
    // The wanted bytes, and the whole blocks around them, from the start of the record.
    const uint64_t from = piece.range.offset - extent.offset, to = from + piece.range.length;
    const uint64_t first = from / kBlockSize * kBlockSize;
    const uint64_t last = std::min<uint64_t>(round_up_to(to, kBlockSize), extent.length);
    const uint64_t start = extent.place * kPlaceUnit + stored_length(first);
    const uint64_t lead = start % kBlockSize, needed = lead + stored_length(last - first);
    Buffer stored = Buffer::allocate(round_up_to(needed, kBlockSize));
    LFS_ASSIGN(const size_t length, data_->read_at(start - lead, stored.mutable_view()));
    if (length < needed) return Status(Errc::corrupt, "a slab is too short");
    for (uint64_t at = first; at < last; at += kBlockSize) {
        const View block(stored.data() + lead + stored_length(at - first),
                         std::min(kBlockSize, last - at));
        const uint64_t sum = get_le<uint64_t>(block.data() + block.size());
        if (sum != block_checksum(key, extent.offset + at, block))
            return Status(Errc::corrupt, "a block does not match its checksum");
        const uint64_t begin = std::max(at, from), end = std::min(at + block.size(), to);
        std::memcpy(into.data() + (begin - from), block.data() + (begin - at), end - begin);
    }
    return ok_status();
}

}  // namespace lumeofs::client

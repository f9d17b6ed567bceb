// SPDX-License-Identifier: Apache-2.0
#include "s3/store/version_reader.h"

#include <algorithm>

#include "common/base/checksum.h"

namespace lumeofs::s3::store {
namespace {

Status written_meanwhile() {
    return {Errc::again, "The file was written while it was being read."};
}

// The result does not depend on how the bytes are divided into parts.
uint64_t add_to_sum(const client::ReadData& data, uint64_t sum) {
    if (data.parts.size() == 1) return checksum_seeded(data.parts.front().view(), sum);
    Bytes whole;
    whole.reserve(data.size);
    for (const Buffer& part : data.parts) {
        const View bytes = part.view();
        whole.insert(whole.end(), bytes.begin(), bytes.end());
    }
    return checksum_seeded(whole, sum);
}

}  // namespace

Result<std::unique_ptr<ObjectReader>> VersionReader::open(const Connection& fs, KeyPath& path) {
    LFS_TRY(path.locate(true));
    auto reader = std::make_unique<VersionReader>();
    LFS_ASSIGN(reader->info_, path.object());
    const FoundEntry& entry = *path.entry();
    reader->version_ = entry.attr;
    reader->may_grow_ = !has_stored_etag(entry);
    if (entry.data) {
        if (!entry.data->empty()) reader->data_ = Buffer::copy_of(*entry.data);
    } else if (!path.is_directory_key()) {
        LFS_ASSIGN(reader->file_, OpenFile::to_read(fs, entry));
        LFS_TRY(reader->check_version());
    }
    return std::unique_ptr<ObjectReader>(std::move(reader));
}

Status VersionReader::check_version() {
    LFS_ASSIGN(const client::Attr now, file_->attributes());
    if (now.data_version == version_.data_version && now.size == version_.size) return {};
    if (!may_grow_ || now.size <= version_.size) return written_meanwhile();
    has_grown_ = true;
    return {};
}

Result<client::ReadData> VersionReader::read(uint64_t offset, uint64_t length) {
    length = std::min(length, info_.size - std::min(offset, info_.size));
    if (length == 0) return client::ReadData();
    if (!file_) return client::ReadData{{data_.slice(offset, length)}, length};
    LFS_ASSIGN(client::ReadData data, file_->read(offset, length));
    LFS_TRY(check_version());
    if (data.size != length) return written_meanwhile();
    if (!may_grow_) return data;
    sum_ = add_to_sum(data, sum_);
    if (runs_.empty() || runs_.back().length != length ||
        runs_.back().offset + runs_.back().count * length != offset)
        runs_.push_back({offset, length, 0});
    ++runs_.back().count;
    return data;
}

Status VersionReader::confirm() {
    if (!has_grown_) return {};
    uint64_t sum = 0;
    for (const Run& run : runs_) {
        for (uint64_t i = 0; i < run.count; ++i) {
            LFS_ASSIGN(const client::ReadData data,
                       file_->read(run.offset + i * run.length, run.length));
            sum = add_to_sum(data, sum);
        }
    }
    return sum == sum_ ? Status() : written_meanwhile();
}

Status VersionReader::copy_to(const OpenFile& target) {
    constexpr uint64_t kPieceBytes = uint64_t{1} << 20;
    if (!has_grown_) LFS_TRY(target.copy_from(*file_, {0, info_.size}, 0));
    LFS_TRY(check_version());
    // Only bytes that pass through read() can be confirmed.
    for (uint64_t offset = 0; has_grown_ && offset < info_.size;) {
        LFS_ASSIGN(const client::ReadData data, read(offset, kPieceBytes));
        for (const Buffer& part : data.parts) {
            LFS_TRY(target.write(offset, part));
            offset += part.size();
        }
    }
    LFS_TRY(confirm());
    return target.finish_writing();
}

}  // namespace lumeofs::s3::store

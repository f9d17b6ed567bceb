// SPDX-License-Identifier: Apache-2.0
#include "s3/store/version_reader.h"

#include <algorithm>

namespace lumeofs::s3::store {

Result<std::unique_ptr<ObjectReader>> VersionReader::open(const Connection& fs, KeyPath& path) {
    LFS_TRY(path.locate(true));
    auto reader = std::make_unique<VersionReader>();
    LFS_ASSIGN(reader->info_, path.object());
    const FoundEntry& entry = *path.entry();
    reader->lineage_ = path.lineage();
    if (entry.data) {
        if (!entry.data->empty()) reader->data_ = Buffer::copy_of(*entry.data);
    } else if (!path.is_directory_key()) {
        LFS_ASSIGN(reader->file_, OpenFile::to_read(fs, entry));
        LFS_TRY(reader->check_version());
    }
    return std::unique_ptr<ObjectReader>(std::move(reader));
}

Status VersionReader::check_version() const {
    LFS_ASSIGN(const client::Attr now, file_->attributes());
    const client::Attr& opened = lineage_.back();
    const uint32_t appends = now.appends - opened.appends;
    if (now.data_version == opened.data_version + appends && now.size >= opened.size) return {};
    return {Errc::again, "The file was overwritten while it was being read."};
}

Result<client::ReadData> VersionReader::read(uint64_t offset, uint64_t length) {
    length = std::min(length, info_.size - std::min(offset, info_.size));
    if (length == 0) return client::ReadData();
    if (!file_) return client::ReadData{{data_.slice(offset, length)}, length};
    LFS_ASSIGN(client::ReadData data, file_->read(offset, length));
    LFS_TRY(check_version());
    return data;
}

Status VersionReader::copy_to(const OpenFile& target) const {
    LFS_TRY(target.copy_from(*file_, {0, info_.size}, 0));
    LFS_TRY(check_version());
    return target.finish_writing();
}

}  // namespace lumeofs::s3::store

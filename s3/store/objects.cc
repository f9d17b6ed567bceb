// SPDX-License-Identifier: Apache-2.0
// The calls on single objects. A small object travels inside the request that finds or creates it.
// A larger one is written to an unnamed file, which the cluster frees if the gateway dies.
#include <algorithm>

#include "s3/store/key_path.h"
#include "s3/store/store.h"

namespace lumeofs::s3::store {
namespace {

class VersionReader final : public ObjectReader {
public:
    static Result<std::unique_ptr<ObjectReader>> open(const Connection& fs, KeyPath& path) {
        LFS_TRY(path.locate(true));
        auto reader = std::make_unique<VersionReader>();
        LFS_ASSIGN(reader->info_, path.object());
        const FoundEntry& entry = *path.entry();
        reader->version_ = entry.attr;
        if (entry.data) {
            if (!entry.data->empty()) reader->data_ = Buffer::copy_of(*entry.data);
        } else if (!path.is_directory_key()) {
            LFS_ASSIGN(reader->file_, OpenFile::to_read(fs, entry));
            LFS_TRY(reader->file_->check_unchanged(entry.attr));
        }
        return std::unique_ptr<ObjectReader>(std::move(reader));
    }

    const ObjectInfo& info() const override { return info_; }

    Result<client::ReadData> read(uint64_t offset, uint64_t length) override {
        length = std::min(length, info_.size - std::min(offset, info_.size));
        if (length == 0) return client::ReadData();
        if (!file_) return client::ReadData{{data_.slice(offset, length)}, length};
        LFS_ASSIGN(client::ReadData data, file_->read(offset, length));
        LFS_TRY(file_->check_unchanged(version_));
        return data;
    }

    // Requires: the object is larger than kInlineMax.
    Status copy_to(const OpenFile& target) const {
        LFS_TRY(target.copy_from(*file_, {0, info_.size}, 0));
        LFS_TRY(file_->check_unchanged(version_));
        return target.finish_writing();
    }

private:
    ObjectInfo info_;
    client::Attr version_;
    std::unique_ptr<OpenFile> file_;
    Buffer data_;  // instead
};

class PutWriter final : public ObjectWriter {
public:
    PutWriter(KeyPath path, Condition condition, Body body)
        : path_(std::move(path)), condition_(std::move(condition)), body_(std::move(body)) {}

    Status append(View data) override { return body_.append(data); }
    void observe(std::function<void(const Buffer&)> observer) override {
        body_.on_piece = std::move(observer);
    }
    Result<ObjectInfo> commit(const std::string& etag, const Headers& headers) override {
        LFS_ASSIGN(const EntryChange change, body_.finish());
        return path_.publish(change, {Label::Kind::object, etag, headers}, condition_);
    }

private:
    KeyPath path_;
    const Condition condition_;
    Body body_;
};

// Null for a small object.
Result<std::unique_ptr<OpenFile>> stage_object(KeyPath& path,
                                               uint64_t size,
                                               const Condition& condition) {
    if (path.is_directory_key() && size > 0) return data_in_directory();
    if (size <= kInlineMax) return std::unique_ptr<OpenFile>();
    return with_retries([&] { return path.stage(condition); });
}

}  // namespace

Store::Store(std::shared_ptr<client::RemoteFs> connection) : connection_(std::move(connection)) {}

Result<ObjectInfo> Store::head(const std::string& bucket, const std::string& key) const {
    LFS_ASSIGN(KeyPath path, KeyPath::parse(connection_, bucket, key));
    LFS_TRY(path.locate());
    LFS_ASSIGN(ObjectInfo info, path.object());
    if (!path.entry()->is_readable) return Errc::acces;
    return info;
}

Result<std::unique_ptr<ObjectReader>> Store::open(const std::string& bucket,
                                                  const std::string& key) const {
    LFS_ASSIGN(KeyPath path, KeyPath::parse(connection_, bucket, key));
    return with_retries([&] { return VersionReader::open(connection_, path); });
}

Result<std::unique_ptr<ObjectWriter>> Store::put(const std::string& bucket,
                                                 const std::string& key,
                                                 uint64_t size,
                                                 const Condition& condition) const {
    LFS_ASSIGN(KeyPath path, KeyPath::parse(connection_, bucket, key));
    LFS_ASSIGN(std::unique_ptr<OpenFile> file, stage_object(path, size, condition));
    return std::unique_ptr<ObjectWriter>(
        std::make_unique<PutWriter>(std::move(path), condition, Body(std::move(file), {0, size})));
}

Result<ObjectInfo> Store::copy(ObjectReader& source,
                               const std::string& bucket,
                               const std::string& key,
                               const Headers& headers,
                               const Condition& condition) const {
    const ObjectInfo& info = source.info();
    const Label label{Label::Kind::object, info.etag, headers, info.part_sizes};
    LFS_ASSIGN(KeyPath path, KeyPath::parse(connection_, bucket, key));
    LFS_ASSIGN(const std::unique_ptr<OpenFile> file, stage_object(path, info.size, condition));
    if (file) {
        LFS_TRY(static_cast<const VersionReader&>(source).copy_to(*file));
        return path.publish(
            {.action = EntryChange::Action::link, .source = file->ino()}, label, condition);
    }
    LFS_ASSIGN(const client::ReadData data, source.read(0, info.size));
    Body body(nullptr, {0, info.size});
    for (const Buffer& part : data.parts) LFS_TRY(body.append(part.view()));
    LFS_ASSIGN(const EntryChange change, body.finish());
    return path.publish(change, label, condition);
}

Status Store::remove(const std::string& bucket,
                     const std::string& key,
                     const Condition& condition) const {
    LFS_ASSIGN(KeyPath path, KeyPath::parse(connection_, bucket, key));
    return path.remove(condition);
}

}  // namespace lumeofs::s3::store

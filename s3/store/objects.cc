// SPDX-License-Identifier: Apache-2.0
// The calls on single objects. A small object travels inside the request that finds or creates it.
// A larger one is written to an unnamed file, which the cluster frees if the gateway dies.
#include <algorithm>

#include "common/wire/label.h"
#include "s3/store/version_reader.h"

namespace lumeofs::s3::store {
namespace {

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

// A key that cannot be a path has no object.
Result<KeyPath> path_to_read(const Connection& fs,
                             const std::string& bucket,
                             const std::string& key) {
    Result<KeyPath> path = KeyPath::parse(fs, bucket, key);
    if (path) return path;
    LFS_TRY(bucket_directory(fs, bucket));
    return failure(Fault::no_such_key, path.status().text());
}

// The stamp stays, so the label is exactly as current as before (common/wire/label.h).
Status try_set_tags(const Connection& fs, KeyPath& path, const std::string& tags) {
    LFS_TRY(path.locate());
    LFS_ASSIGN(const ObjectInfo object, path.object());
    const InodeId ino = path.entry()->attr.ino;
    const std::string name(wire::kLabelName);
    const Result<Bytes> stored = fs->get_xattr(ino, name);
    if (stored.code() != Errc::nodata) LFS_TRY(stored);
    std::string value(stored ? as_text(*stored) : "");
    Label label = Label::decode(value.substr(std::min(value.size(), wire::kLabelStampBytes)));
    if (label.kind != Label::Kind::object) {
        if (tags.empty()) return {};
        label = {Label::Kind::object, object.etag, object.headers};
        value.clear();
    }
    std::erase_if(label.headers, [](const auto& header) { return header.first == kTagsHeader; });
    if (!tags.empty()) label.headers.emplace_back(kTagsHeader, tags);
    value.resize(wire::kLabelStampBytes);
    return fs->set_xattr(ino, name, as_view(value + label.encode()));
}

}  // namespace

Store::Store(Connection connection, Visibility visibility)
    : connection_(std::move(connection)), visibility_(visibility) {}

Result<ObjectInfo> Store::head(const std::string& bucket, const std::string& key) const {
    LFS_ASSIGN(KeyPath path, path_to_read(connection_, bucket, key));
    LFS_TRY(path.locate());
    LFS_ASSIGN(ObjectInfo info, path.object());
    if (!path.entry()->is_readable) return Errc::acces;
    return info;
}

Result<std::unique_ptr<ObjectReader>> Store::open(const std::string& bucket,
                                                  const std::string& key) const {
    LFS_ASSIGN(KeyPath path, path_to_read(connection_, bucket, key));
    return with_retries([&] { return VersionReader::open(connection_, path); });
}

Result<std::unique_ptr<ObjectWriter>> Store::put(const std::string& bucket,
                                                 const std::string& key,
                                                 uint64_t size,
                                                 const Condition& condition) const {
    LFS_ASSIGN(KeyPath path, KeyPath::parse(connection_, bucket, key, visibility_));
    LFS_ASSIGN(std::unique_ptr<OpenFile> file, stage_object(path, size, condition));
    return std::unique_ptr<ObjectWriter>(
        std::make_unique<PutWriter>(std::move(path), condition, Body(std::move(file), {0, size})));
}

Result<std::unique_ptr<ObjectWriter>> Store::put_at_most(const std::string& bucket,
                                                         const std::string& key,
                                                         uint64_t size_max) const {
    LFS_ASSIGN(KeyPath path, KeyPath::parse(connection_, bucket, key, visibility_));
    LFS_ASSIGN(std::unique_ptr<OpenFile> file, stage_object(path, size_max, {}));
    Body body(std::move(file), {0, size_max});
    body.allow_early_end();
    return std::unique_ptr<ObjectWriter>(
        std::make_unique<PutWriter>(std::move(path), Condition(), std::move(body)));
}

Result<ObjectInfo> Store::copy(ObjectReader& source,
                               const std::string& bucket,
                               const std::string& key,
                               const Headers& headers,
                               const Condition& condition) const {
    const ObjectInfo& info = source.info();
    const Label label{Label::Kind::object, info.etag, headers, info.part_sizes};
    LFS_ASSIGN(KeyPath path, KeyPath::parse(connection_, bucket, key, visibility_));
    const auto& reader = static_cast<const VersionReader&>(source);
    LFS_TRY(reader.check_copyable());
    path.limit_to_readers_of(reader.lineage());
    LFS_ASSIGN(const std::unique_ptr<OpenFile> file, stage_object(path, info.size, condition));
    if (file) {
        LFS_TRY(reader.copy_to(*file));
        return path.publish(
            {.action = EntryChange::Action::link, .source = file->ino()}, label, condition);
    }
    LFS_ASSIGN(const client::ReadData data, source.read(0, info.size));
    Body body(nullptr, {0, info.size});
    for (const Buffer& part : data.parts) LFS_TRY(body.append(part.view()));
    LFS_ASSIGN(const EntryChange change, body.finish());
    return path.publish(change, label, condition);
}

Status Store::set_tags(const std::string& bucket,
                       const std::string& key,
                       const std::string& tags) const {
    LFS_ASSIGN(KeyPath path, path_to_read(connection_, bucket, key));
    return with_retries([&] { return try_set_tags(connection_, path, tags); });
}

}  // namespace lumeofs::s3::store

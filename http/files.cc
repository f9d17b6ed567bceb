// SPDX-License-Identifier: Apache-2.0
#include "http/files.h"

#include <fmt/format.h>
#include <sys/stat.h>

#include "common/base/words.h"
#include "common/env/daemon.h"
#include "http/access.h"

namespace lumeofs::http {
namespace {

constexpr size_t kPiece = size_t{1} << 20;

ApiAnswer file_error(const std::string& path, const Status& status) {
    if (status.code() == Errc::unavailable)
        return api_error(503, "no_leader", status.text(), "lumeofs status");
    if (status.code() == Errc::again) return api_error(status);
    return api_error(Status(status.code(), path + ": " + errc_text(status.code())));
}

std::string etag_of(const client::Attr& attr) {
    return fmt::format("\"{:x}-{:x}-{:x}\"", attr.ino.value, attr.size, attr.ctime_ns);
}

// Holds its file open while the reply is sent.
struct Download {
    ~Download() { use.fs->close(handle); }
    size_t read(uint64_t at, MutableView into) const {
        const auto data = use.fs->read(handle, at, into.size());
        if (!data) return 0;
        uint8_t* to = into.data();
        for (const Buffer& part : data->parts) to = std::copy_n(part.data(), part.size(), to);
        return data->size;
    }
    Files::Use use;
    client::HandleId handle;
};

Result<Reply> listing(client::RemoteFs& fs, InodeId directory, const ApiRequest& request) {
    const auto limit = request.limit(), after = request.after();
    if (!limit || !after) return Reply(api_error(limit ? after.status() : limit.status()));
    LFS_ASSIGN(const client::DirPage page, fs.list_page(directory, *after));
    std::vector<Json> items;
    uint64_t last = 0;
    for (const client::DirEntry& entry : page.entries) {
        if (items.size() == *limit) return Reply(api_list(items, last));
        const uint32_t mode = uint32_t{entry.type} << 12;
        items.push_back({{"name", entry.name},
                         {"inode", entry.ino.to_string()},
                         {"type",
                          S_ISDIR(mode)   ? "directory"
                          : S_ISREG(mode) ? "file"
                          : S_ISLNK(mode) ? "symlink"
                                          : "other"},
                         {"size_bytes", entry.attr ? Json(entry.attr->size) : Json()}});
        last = entry.cookie;
    }
    return Reply(api_list(items, page.at_end ? 0 : last));
}

Result<Reply> get(const Files::Use& use,
                  const std::string& path,
                  const ApiRequest& request,
                  const Header& header) {
    LFS_ASSIGN(const client::Attr found, use.fs->find(path));
    if (S_ISDIR(found.mode)) return listing(*use.fs, found.ino, request);
    if (!S_ISREG(found.mode))
        return Reply(api_error(409, "conflict", path + " is not a regular file"));
    LFS_ASSIGN(const client::Opened opened, use.fs->open(found.ino));
    const std::shared_ptr<Download> file(new Download{use, opened.handle});
    const uint64_t size = opened.attr.size;
    const std::string etag = etag_of(opened.attr);
    const bool changed = !header("If-Range").empty() && header("If-Range") != etag;
    const auto range = changed ? std::nullopt : parse_range(header("Range"), size);
    if (range && range->length == 0) {
        Reply beyond(api_error(416, "bad_range", fmt::format("{} has {} bytes", path, size)));
        beyond.headers["Content-Range"] = fmt::format("bytes */{}", size);
        return beyond;
    }
    const ByteRange sent = range.value_or(ByteRange{0, size});
    Reply reply(header("If-None-Match") == etag ? 304
                : range                         ? 206
                                                : 200,
                "application/octet-stream",
                "");
    reply.headers.insert({{"ETag", etag}, {"Accept-Ranges", "bytes"}});
    if (range)
        reply.headers["Content-Range"] =
            fmt::format("bytes {}-{}/{}", sent.first, sent.first + sent.length - 1, size);
    reply.size = sent.length;
    reply.source = [file, sent](uint64_t at, MutableView into) {
        return file->read(sent.first + at, into.first(std::min(into.size(), sent.length - at)));
    };
    return reply;
}

// GET and DELETE.
class Bodiless final : public Exchange {
public:
    explicit Bodiless(std::function<Reply()> answer) : answer_(std::move(answer)) {}
    bool take(View) override { return true; }
    Reply finish() override { return answer_(); }

private:
    const std::function<Reply()> answer_;
};

class Upload final : public Exchange {
public:
    Upload(Files& files, std::string volume, std::string path, bool may_replace)
        : files_(files),
          volume_(std::move(volume)),
          path_(std::move(path)),
          may_replace_(may_replace) {}
    ~Upload() override {
        if (handle_ != 0) use_.fs->close(handle_);
        if (!hidden_.empty()) ignore(use_.fs->remove(hidden_), "its name says what it is");
    }

    std::optional<Reply> begin() override {
        status_ = create();
        return status_.is_ok() ? std::nullopt : std::optional<Reply>(file_error(path_, status_));
    }
    // After an error the rest is read all the same: only then can a reply be sent.
    bool take(View body) override {
        while (!body.empty() && status_.is_ok()) {
            if (piece_.empty()) piece_ = Buffer::allocate(kPiece);
            const size_t count = std::min(body.size(), kPiece - filled_);
            std::copy_n(body.data(), count, piece_.mutable_data() + filled_);
            filled_ += count;
            body = body.subspan(count);
            if (filled_ == kPiece) status_ = write_piece();
        }
        return true;
    }
    Reply finish() override {
        if (status_.is_ok()) status_ = put_in_place();
        if (!status_.is_ok()) return file_error(path_, status_);
        Reply reply(existed_ ? 204 : 201, "text/plain", "");
        if (const auto attr = use_.fs->find(path_)) reply.headers["ETag"] = etag_of(*attr);
        return reply;
    }

private:
    Status create() {
        LFS_ASSIGN(use_, files_.use(volume_));
        const auto old = use_.fs->find(path_);
        if (!old && old.code() != Errc::noent) return old.status();
        existed_ = old.is_ok();
        if (path_.ends_with('/') || (old && S_ISDIR(old->mode))) return Status(Errc::isdir);
        if (old && !may_replace_) return Status(Errc::exist);
        const std::string directory = path_.substr(0, path_.rfind('/'));
        LFS_ASSIGN(const client::Attr above, use_.fs->find(directory));
        // The hidden file could be neither renamed nor removed.
        if ((above.flags & InodeFlags::kProtected) != 0) return Status(Errc::perm);
        const std::string hidden =
            fmt::format("{}/.lumeofs-upload-{:016x}", directory, system_random());
        // The mode of a file with an ACL has the mask where its group's rights would be.
        const uint32_t kept = old && (old->flags & InodeFlags::kAcl) != 0 ? 0700 : 0777;
        LFS_ASSIGN(handle_, use_.fs->create(hidden, old ? old->mode & kept : 0644));
        hidden_ = hidden;
        return ok_status();
    }
    Status write_piece() {
        const Buffer piece = std::exchange(piece_, {}).slice(0, std::exchange(filled_, 0));
        written_ += piece.size();
        return use_.fs->write(handle_, written_ - piece.size(), piece);
    }
    Status put_in_place() {
        if (filled_ > 0) LFS_TRY(write_piece());
        LFS_TRY(use_.fs->close_written(std::exchange(handle_, 0)));
        LFS_TRY(use_.fs->rename(hidden_, path_, may_replace_));
        hidden_.clear();
        return ok_status();
    }

    Files& files_;
    const std::string volume_;
    const std::string path_;
    const bool may_replace_;
    Files::Use use_;
    std::string hidden_;
    client::HandleId handle_ = 0;
    bool existed_ = false;
    Buffer piece_;
    size_t filled_ = 0;
    uint64_t written_ = 0;
    Status status_;
};

}  // namespace

Result<Files::Use> Files::use(const std::string& volume) {
    Use use{take_place(places_), nullptr};
    if (!use.place)
        return Status(Errc::again, fmt::format("{} transfers are in progress", kTransfersAtOnce));
    std::lock_guard lock(mutex_);
    std::erase_if(fs_, [](const auto& one) { return one.second.expired(); });
    if ((use.fs = fs_[volume].lock())) return use;
    client::ClientOptions options;
    options.metads = {metad_};
    options.mount_path = "lumeofs-http";
    options.volume = volume;
    options.soft = true;
    options.read_ahead_max = 4 * kPiece;
    options.dirty_limit = options.cache_limit = 8 * kPiece;
    use.fs = std::make_shared<client::RemoteFs>(forward_.key);
    LFS_TRY(use.fs->connect(options));
    fs_[volume] = use.fs;
    return use;
}

std::unique_ptr<Exchange> Files::exchange(const ApiRequest& request,
                                          const std::string& uri,
                                          const Header& header) {
    const std::string path = request.path.substr(std::string_view("/files").size());
    const std::string volume = request.arguments["volume"].text();
    // A condition that is passed over in silence would replace or delete what it was to keep.
    const bool conditional = !header("Content-Range").empty() || !header("If-Match").empty();
    if (request.method == "PUT" && !conditional) {
        return std::make_unique<Upload>(*this, volume, path, header("If-None-Match") != "*");
    }
    const auto answer = [=, this]() -> Result<Reply> {
        if (conditional)
            return Reply(
                api_error(501, "not_available", "Content-Range and If-Match are not supported"));
        if (request.is_order() && request.method != "DELETE")
            return Reply(api_error(405, "wrong_method", "files support only GET, PUT and DELETE"));
        if (!request.is_order() && request.arguments["stat"].flag()) {
            Json about = {{"path", path}, {"after", request.arguments["after"]}};
            if (!volume.empty()) about.set("volume", volume);
            return forward_.ask({"GET", "/file", about}, uri);
        }
        LFS_ASSIGN(const Use client, use(volume));
        if (!request.is_order()) return get(client, path, request, header);
        LFS_TRY(client.fs->remove(path));
        return Reply(204, "text/plain", "");
    };
    return std::make_unique<Bodiless>([=] {
        Result<Reply> reply = answer();
        return reply ? std::move(*reply) : Reply(file_error(path, reply.status()));
    });
}

}  // namespace lumeofs::http

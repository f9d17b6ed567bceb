// SPDX-License-Identifier: Apache-2.0
#include "http/files.h"

#include <fmt/format.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <chrono>
#include <condition_variable>
#include <ctime>

#include "client/remote/entries.h"
#include "common/base/words.h"
#include "common/wire/gateway_session.h"
#include "http/access.h"
#include "http/conditions.h"

namespace lumeofs::http {
namespace {

constexpr size_t kPiece = size_t{1} << 20;
// A new session costs as much as ten small transfers, so a series of them shares one.
constexpr std::chrono::seconds kClientKept{2};

ApiAnswer file_error(const std::string& path, const Status& status) {
    if (status.code() == Errc::unavailable)
        return api_error(503, "no_leader", status.text(), "lumeofs status");
    if (status.code() == Errc::again) return api_error(status);
    if (status.code() == Errc::acces) {
        return api_error(403,
                         "forbidden",
                         fmt::format("{}: Permission denied for the daemon's user (uid {}), as "
                                     "whom HTTP requests access files",
                                     path,
                                     geteuid()));
    }
    return api_error(Status(status.code(), path + ": " + errc_text(status.code())));
}

std::string etag_of(const client::Attr& attr) {
    return fmt::format("\"{:x}-{:x}-{:x}\"", attr.ino.value, attr.size, attr.ctime_ns);
}

// Only regular files have validators. Last-Modified must not be in the future.
Validators validators_of(const Result<client::Attr>& attr) {
    if (!attr || !S_ISREG(attr->mode)) return {attr.is_ok()};
    return {
        true, etag_of(*attr), std::clamp<int64_t>(attr->mtime.seconds(), 0, std::time(nullptr))};
}

Reply with_validators(Reply reply, const Validators& now) {
    if (!now.etag.empty()) reply.headers["ETag"] = now.etag;
    if (now.modified) reply.headers["Last-Modified"] = http_date(*now.modified);
    reply.headers["Cache-Control"] = "no-cache";  // else browsers guess a lifetime from the date
    return reply;
}

Reply failed_condition(const std::string& path) {
    return api_error(412, "precondition_failed", path + " does not meet the request's conditions");
}

// For a listing or ?stat. A 304 has the length of the body that it leaves out.
Reply conditional_read(Reply reply, const std::string& path, const Conditions& conditions) {
    if (reply.status != 200) return reply;
    const Conditions::Verdict verdict = conditions.evaluate({}, true);
    if (verdict == Conditions::Verdict::not_modified) reply.status = 304;
    return verdict == Conditions::Verdict::failed ? failed_condition(path) : reply;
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
    const Conditions conditions(header);
    if (S_ISDIR(found.mode)) {
        LFS_ASSIGN(Reply names, listing(*use.fs, found.ino, request));
        return conditional_read(std::move(names), path, conditions);
    }
    if (!S_ISREG(found.mode))
        return Reply(api_error(409, "conflict", path + " is not a regular file"));
    LFS_ASSIGN(const client::Opened opened, use.fs->open(found.ino));
    const std::shared_ptr<Download> file(new Download{use, opened.handle});
    const uint64_t size = opened.attr.size;
    const Validators now = validators_of(opened.attr);
    const Conditions::Verdict verdict = conditions.evaluate(now, true);
    if (verdict == Conditions::Verdict::failed) return failed_condition(path);
    const bool is_sent = verdict == Conditions::Verdict::proceed;
    const auto range = is_sent && conditions.permits_range(now) ? parse_range(header("Range"), size)
                                                                : std::nullopt;
    if (range && range->length == 0) {
        Reply beyond(api_error(416, "bad_range", fmt::format("{} has {} bytes", path, size)));
        beyond.headers["Content-Range"] = fmt::format("bytes */{}", size);
        return beyond;
    }
    const ByteRange sent = range.value_or(ByteRange{0, size});
    const int status = range ? 206 : 200;
    Reply reply = with_validators({is_sent ? status : 304, "application/octet-stream", ""}, now);
    reply.headers["Accept-Ranges"] = "bytes";
    if (range)
        reply.headers["Content-Range"] =
            fmt::format("bytes {}-{}/{}", sent.first, sent.first + sent.length - 1, size);
    reply.size = sent.length;
    reply.source = [file, sent](uint64_t at, MutableView into) {
        return file->read(sent.first + at, into.first(std::min(into.size(), sent.length - at)));
    };
    return reply;
}

// Sees what GET would return, and the entry itself, which differs if it is a symbolic link.
using CheckTarget =
    std::function<Status(const Result<client::Attr>& file, const Result<client::Attr>& entry)>;

// Applies `change` to exactly the state of its entry that `check` has accepted.
Result<client::Attr> change_if(client::RemoteFs& fs,
                               const std::string& path,
                               client::EntryChange change,
                               const CheckTarget& check) {
    constexpr int kAttemptsMax = 20;
    using Action = client::EntryChange::Action;
    const bool removes = change.action == Action::unlink;
    for (int attempt = 0; attempt < kAttemptsMax; ++attempt) {
        const Result<client::Attr> entry = fs.find_link(change.at);
        const bool is_link = entry && S_ISLNK(entry->mode);
        const Result<client::Attr> file = is_link ? fs.find(change.at) : entry;
        LFS_TRY(check(file, entry));
        change.expected = entry ? client::InodeVersion::of(*entry) : client::InodeVersion();
        change.guard.reset();
        if (is_link && file) change.guard = client::InodeVersion::of(*file);
        if (removes) change.action = entry && S_ISDIR(entry->mode) ? Action::rmdir : Action::unlink;
        Result<client::Attr> changed = client::RemoteEntries(fs).change(change);
        if (changed.code() != Errc::again) return changed;
    }
    return Status(Errc::again, path + " keeps changing");
}

// The conditions apply to what GET would return, or to a dangling link itself.
Result<Reply> remove_if(client::RemoteFs& fs,
                        const std::string& path,
                        const Conditions& conditions) {
    const CheckTarget check = [&](const auto& file, const auto& entry) -> Status {
        const Result<client::Attr>& found = file.code() == Errc::noent ? entry : file;
        LFS_TRY(found);
        const Conditions::Verdict verdict = conditions.evaluate(validators_of(found), false);
        return verdict == Conditions::Verdict::proceed ? ok_status() : Status(Errc::canceled);
    };
    LFS_ASSIGN(const client::Location at, fs.locate(path));
    const Status removed =
        conditions.is_empty()
            ? fs.remove(at)
            : change_if(fs, path, {client::EntryChange::Action::unlink, at}, check).status();
    if (removed.code() == Errc::canceled) return failed_condition(path);
    LFS_TRY(removed);
    return Reply(204, "text/plain", "");
}

// GET and DELETE.
class Bodiless final : public Exchange {
public:
    explicit Bodiless(std::function<Reply()> answer) : answer_(std::move(answer)) {}
    void take(View) override {}
    Reply finish() override { return answer_(); }

private:
    const std::function<Reply()> answer_;
};

class Upload final : public Exchange {
public:
    Upload(Files& files, std::string volume, std::string path, const Header& header)
        : files_(files),
          volume_(std::move(volume)),
          path_(std::move(path)),
          conditions_(header),
          announced_(parse_number(header("Content-Length"))) {}
    ~Upload() override {
        if (file_) use_.fs->close(file_->handle);
    }

    std::optional<Reply> begin() override {
        status_ = prepare();
        return status_.is_ok() ? std::nullopt : std::optional<Reply>(refusal());
    }
    void take(View body) override {
        while (!body.empty() && status_.is_ok()) {
            if (piece_.empty()) piece_ = Buffer::allocate(kPiece);
            const size_t count = std::min(body.size(), kPiece - filled_);
            std::copy_n(body.data(), count, piece_.mutable_data() + filled_);
            filled_ += count;
            body = body.subspan(count);
            if (filled_ == kPiece) status_ = write_piece();
        }
    }
    Reply finish() override {
        if (status_.is_ok()) status_ = put_in_place();
        if (!status_.is_ok()) return refusal();
        return with_validators({existed_ ? 204 : 201, "text/plain", ""}, stored_);
    }

private:
    Reply refusal() const {
        return status_.code() == Errc::canceled ? failed_condition(path_)
                                                : file_error(path_, status_);
    }
    // Errc::canceled: a condition is false.
    Status check_conditions(const Result<client::Attr>& old) {
        if (!old && old.code() != Errc::noent) return old.status();
        existed_ = old.is_ok();
        if (old && conditions_.forbids_replacing()) return Status(Errc::exist);
        const Conditions::Verdict verdict = conditions_.evaluate(validators_of(old), false);
        return verdict == Conditions::Verdict::proceed ? ok_status() : Status(Errc::canceled);
    }
    // Refuses a large body before it is sent. The capacity is 0 while too few chunkds are known.
    Status check_room(InodeId directory) const {
        if (announced_.value_or(0) <= kChunkSize) return ok_status();
        // The directory's room may be that of a soft quota, so the cluster's counts too.
        for (const InodeId place : {directory, InodeId{}}) {
            const Result<client::StatFs> room = use_.fs->statfs(place);
            if (!room || room->total_bytes == 0 ||
                *announced_ <= room->free_bytes + room->trash_bytes)
                return ok_status();
        }
        return Status(Errc::nospc);
    }
    Status prepare() {
        LFS_ASSIGN(use_, files_.use(volume_));
        if (path_.empty() || path_.ends_with('/')) return Status(Errc::isdir);
        const Result<client::Location> at = use_.fs->locate(path_);
        const auto old = at ? use_.fs->find(*at) : Result<client::Attr>(at.status());
        if (old && S_ISDIR(old->mode)) return Status(Errc::isdir);
        LFS_TRY(check_conditions(old));
        LFS_ASSIGN(change_.at, at);
        LFS_TRY(check_room(at->parent));
        // The mode of a file with an ACL has the mask where its group's rights would be.
        const uint32_t kept = old && (old->flags & InodeFlags::kAcl) != 0 ? 0700 : 0777;
        change_.mode = S_IFREG | (old ? old->mode & kept : 0644);
        if (announced_ && *announced_ <= kInlineMax) return ok_status();
        return create_unnamed();
    }
    Status create_unnamed() {
        LFS_ASSIGN(file_,
                   client::RemoteEntries(*use_.fs).create_unnamed(change_.at.parent, change_.mode));
        change_.action = client::EntryChange::Action::link;
        change_.source = file_->attr.ino;
        return ok_status();
    }
    Status write_piece() {
        if (!file_) LFS_TRY(create_unnamed());  // a chunked body ignores Content-Length
        const Buffer piece = std::exchange(piece_, {}).slice(0, std::exchange(filled_, 0));
        written_ += piece.size();
        return use_.fs->write(file_->handle, written_ - piece.size(), piece);
    }
    // The reply has the validators of this very upload, whatever other clients do afterwards.
    Status put_in_place() {
        if (filled_ > (file_ ? 0 : kInlineMax)) LFS_TRY(write_piece());
        if (file_) LFS_TRY(client::RemoteEntries(*use_.fs).finish_writing(file_->handle));
        change_.data = piece_.view().first(filled_);
        LFS_ASSIGN(const client::Attr stored, publish());
        stored_ = validators_of(stored);
        return ok_status();
    }
    Result<client::Attr> publish() {
        if (conditions_.is_empty()) {
            LFS_TRY(check_conditions(use_.fs->find(change_.at)));
            return client::RemoteEntries(*use_.fs).change(change_);
        }
        return change_if(*use_.fs, path_, change_, [this](const auto& file, const auto& entry) {
            return check_conditions(conditions_.forbids_replacing() ? entry : file);
        });
    }

    Files& files_;
    const std::string volume_;
    const std::string path_;
    const Conditions conditions_;
    const std::optional<uint64_t> announced_;
    Validators stored_;
    Files::Use use_;
    client::EntryChange change_;
    std::optional<client::Opened> file_;  // none: the body travels with the change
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
    options.mount_path = wire::kHttpClient;
    options.volume = volume;
    options.soft = true;
    options.read_ahead_max = 4 * kPiece;
    options.dirty_limit = options.cache_limit = 8 * kPiece;
    use.fs = std::make_shared<client::RemoteFs>(forward_.key);
    LFS_TRY(use.fs->connect(options));
    fs_[volume] = use.fs;
    kept_.push_back(use.fs);
    return use;
}

// In a thread of its own, because the end of a session waits for the cluster.
void Files::release_kept(const std::stop_token& stop) {
    std::condition_variable_any never;
    while (!stop.stop_requested()) {
        std::vector<std::shared_ptr<client::RemoteFs>> released;  // after the unlock
        std::unique_lock lock(mutex_);
        never.wait_for(lock, stop, kClientKept, [] { return false; });
        released.swap(kept_);
    }
}

std::unique_ptr<Exchange> Files::exchange(const ApiRequest& request,
                                          const std::string& uri,
                                          const Header& header) {
    const std::string path = request.path.substr(std::string_view("/files").size());
    const std::string volume = request.arguments["volume"].text();
    if (request.method == "PUT" && header("Content-Range").empty())
        return std::make_unique<Upload>(*this, volume, path, header);
    const auto answer = [=, this]() -> Result<Reply> {
        if (request.method == "PUT")
            return Reply(
                api_error(400, "bad_request", "PUT replaces a whole file: omit Content-Range"));
        if (request.is_order() && request.method != "DELETE") {
            Reply wrong(api_error(405, "wrong_method", "files support only GET, PUT and DELETE"));
            wrong.headers["Allow"] = "GET, HEAD, PUT, DELETE";
            return wrong;
        }
        if (!request.is_order() && request.arguments["stat"].flag()) {
            Json about = {{"path", path}, {"after", request.arguments["after"]}};
            if (!volume.empty()) about.set("volume", volume);
            return conditional_read(
                forward_.ask({"GET", "/file", about}, uri, false), path, Conditions(header));
        }
        LFS_ASSIGN(const Use client, use(volume));
        if (!request.is_order()) return get(client, path, request, header);
        return remove_if(*client.fs, path, Conditions(header));
    };
    return std::make_unique<Bodiless>([=] {
        Result<Reply> reply = answer();
        return reply ? std::move(*reply) : Reply(file_error(path, reply.status()));
    });
}

}  // namespace lumeofs::http

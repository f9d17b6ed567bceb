// SPDX-License-Identifier: Apache-2.0
#include "common/backup/folder.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "common/base/words.h"
#include "common/env/page_cache.h"

namespace lumeofs::backup {
namespace {

constexpr const char* kFull = ".lfsbackup";
constexpr const char* kLog = ".lfslog";
constexpr const char* kPart = ".part";

std::string name_begins(Nanos time) {
    std::string date = date_text(time);
    std::erase_if(date, [](char c) { return c == '-' || c == ':'; });
    return "lumeofs-" + date;
}

Decoder decoder_of(File& file) {
    return Decoder([&file](uint64_t at, MutableView into) { return file.read_at(at, into); });
}

}  // namespace

std::string file_name(const Head& head) {
    return fmt::format("{}-{}-{}{}",
                       name_begins(head.taken_at),
                       metad_name(head.node),
                       head.at.index,
                       head.kind == Kind::full ? kFull : kLog);
}

Stored look_at(FileSystem& fs, const std::string& path) {
    Stored found{path};
    found.trouble = [&]() -> Status {
        LFS_ASSIGN(const auto file, fs.open(path, {.read_only = true}));
        LFS_ASSIGN(found.bytes, file->size());
        const Result<Head> head = decoder_of(*file).head();
        if (head) found.head = *head;
        return head ? Status() : head.status().with_context(path);
    }();
    return found;
}

Result<std::vector<Stored>> list_folder(FileSystem& fs, const std::string& dir) {
    LFS_ASSIGN(const std::vector<std::string> names, fs.list(dir));
    std::vector<Stored> files;
    for (const std::string& name : names) {
        if (!name.ends_with(kFull) && !name.ends_with(kLog)) continue;
        Stored one = look_at(fs, dir + "/" + name);
        if (one.trouble.code() != Errc::noent) files.push_back(std::move(one));
    }
    std::ranges::stable_sort(files, {}, [](const Stored& one) {
        return std::pair(one.head.at.time, one.head.taken_at);
    });
    return files;
}

Result<Head> read_through(FileSystem& fs,
                          const std::string& path,
                          const std::function<Status(View)>& take) {
    drop_page_cache(path);  // a cached copy would hide damage on the disk
    LFS_ASSIGN(const auto file, fs.open(path, {.read_only = true}));
    Decoder decoder = decoder_of(*file);
    const Result<Head> head = decoder.head();
    if (!head) return head.status().with_context(path);
    for (;;) {
        const Result<Bytes> piece = decoder.piece();
        if (!piece) return piece.status().with_context(path);
        if (piece->empty()) return head;
        if (take) LFS_TRY(take(*piece));
    }
}

void NewFile::abandon() {
    if (std::exchange(file_, nullptr))
        ignore(fs_.remove(stored_.path + kPart), "prune() does it later");
}

Status NewFile::append(View bytes) {
    if (!file_) {
        const auto from_memory = [bytes](uint64_t at, MutableView into) -> Result<size_t> {
            const size_t count = std::min<size_t>(into.size(), bytes.size() - at);
            std::copy_n(bytes.data() + at, count, into.data());
            return count;
        };
        LFS_ASSIGN(stored_.head, Decoder(from_memory).head());
        stored_.path = dir_ + "/" + file_name(stored_.head);
        LFS_TRY(fs_.make_dirs(dir_));
        LFS_ASSIGN(file_, fs_.open(stored_.path + kPart, {.create = true, .exclusive = true}));
    }
    LFS_TRY(file_->write_at(stored_.bytes, bytes));
    stored_.bytes += bytes.size();
    return {};
}

Result<Stored> NewFile::finish() {
    if (!file_) return Status(Errc::corrupt, "the backup is empty");
    LFS_TRY(file_->sync());
    LFS_TRY(read_through(fs_, stored_.path + kPart));
    LFS_TRY(fs_.rename(stored_.path + kPart, stored_.path));
    file_.reset();
    LFS_TRY(fs_.sync_dir(dir_));
    return stored_;
}

std::vector<std::string> expired(const std::vector<Stored>& files,
                                 const Head& newest,
                                 const Retention& retention) {
    const Nanos edge = newest.taken_at - retention.keep;
    const bool has_logs = std::ranges::any_of(files, [edge](const Stored& one) {
        return one.head.kind == Kind::log && one.head.taken_at >= edge;
    });
    std::vector<std::string> gone;
    uint64_t kept = 0;
    Nanos oldest = newest.taken_at;
    for (auto one = files.rbegin(); one != files.rend(); ++one) {
        const Head& head = one->head;
        if (head.kind != Kind::full) continue;
        const bool is_base = has_logs && oldest > edge;
        if (head.taken_at >= edge || kept < retention.keep_full || is_base) {
            ++kept;
            oldest = std::min(oldest, head.taken_at);
        } else {
            gone.push_back(one->path);
        }
    }
    for (const Stored& one : files) {
        if (one.head.kind == Kind::log && one.head.taken_at < std::min(oldest, edge))
            gone.push_back(one.path);
    }
    return gone;
}

Status prune(FileSystem& fs, const Stored& newest, const Retention& retention, bool own_only) {
    const std::string dir = parent_dir(newest.path);
    LFS_ASSIGN(std::vector<Stored> files, list_folder(fs, dir));
    std::erase_if(files, [&](const Stored& one) {
        return !one.trouble.is_ok() || one.head.cluster() != newest.head.cluster() ||
               (own_only && one.head.node != newest.head.node) ||
               !one.path.ends_with("/" + file_name(one.head));
    });
    std::vector<std::string> gone = expired(files, newest.head, retention);
    LFS_ASSIGN(const std::vector<std::string> names, fs.list(dir));
    for (const std::string& name : names) {
        if (name.starts_with("lumeofs-2") && name.ends_with(kPart) &&
            name < name_begins(newest.head.taken_at - kDay))
            gone.push_back(dir + "/" + name);
    }
    for (const std::string& path : gone) {
        const Status removed = fs.remove(path);
        if (removed.code() != Errc::noent) LFS_TRY(removed);
    }
    return {};
}

}  // namespace lumeofs::backup

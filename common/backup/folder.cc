// SPDX-License-Identifier: Apache-2.0
#include "common/backup/folder.h"

#include <fmt/format.h>

#include <algorithm>
#include <tuple>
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

// Of `heads`, which begin with the newest.
std::vector<Nanos> ages_of(const std::vector<Head>& heads) {
    std::vector<Nanos> intervals;
    Nanos later = heads.front().taken_at;
    for (const Head& head : heads) {
        const Nanos time = std::clamp<Nanos>(head.taken_at, 0, std::max<Nanos>(later, 0));
        intervals.push_back(std::exchange(later, time) - time);
    }
    // The median, if there are two to compare. The first interval is always 0.
    Nanos usual = kDay;
    if (intervals.size() > 2) {
        std::vector<Nanos> sorted(intervals.begin() + 1, intervals.end());
        std::ranges::sort(sorted);
        usual = std::max(usual, sorted[(sorted.size() - 1) / 2]);
    }
    std::vector<Nanos> ages;
    Nanos age = 0;
    bool has_skipped = false;
    for (Nanos interval : intervals) {
        if (interval - usual > usual / 12)
            interval = age < usual && !std::exchange(has_skipped, true) ? 0 : usual;
        ages.push_back(age += interval);
    }
    return ages;
}

}  // namespace

bool precedes(const Head& a, const Head& b) {
    const auto place = [](const Head& one) {
        return std::tie(
            one.cluster_high, one.cluster_low, one.generation, one.at.index, one.taken_at);
    };
    return place(a) < place(b);
}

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
    std::ranges::stable_sort(files, precedes, &Stored::head);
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
    std::vector<const Stored*> earlier;  // the newest first
    std::vector<Head> heads{newest};
    for (auto one = files.rbegin(); one != files.rend(); ++one) {
        // A file of the same state may have any time.
        const bool is_later = one->head.at != newest.at && precedes(newest, one->head);
        if (is_later || one->head == newest) continue;
        earlier.push_back(&*one);
        heads.push_back(one->head);
    }
    const std::vector<Nanos> ages = ages_of(heads);
    bool has_logs = false;
    for (size_t i = 0; i < heads.size(); ++i)
        has_logs |= heads[i].kind == Kind::log && ages[i] <= retention.keep;

    uint64_t kept = 1;
    size_t oldest = 0;  // of the full backups that stay
    for (size_t i = 1; i < heads.size(); ++i) {
        const bool is_base = has_logs && ages[oldest] < retention.keep;
        if (heads[i].kind == Kind::full &&
            (ages[i] <= retention.keep || kept < retention.keep_full || is_base)) {
            ++kept;
            oldest = i;
        }
    }
    std::vector<std::string> gone;
    Nanos last_gone = INT64_MIN;
    for (size_t i = oldest + 1; i < heads.size(); ++i) {
        if (ages[i] <= retention.keep) continue;
        gone.push_back(earlier[i - 1]->path);
        last_gone = std::max(last_gone, std::min(heads[i].taken_at, heads[oldest].taken_at));
    }
    // A later state with such an old time is of a history that was rolled back.
    for (const Stored& one : files) {
        if (one.head.at != newest.at && precedes(newest, one.head) && one.head.taken_at < last_gone)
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

// SPDX-License-Identifier: Apache-2.0
#include "metad/admin/history/journal.h"

#include <algorithm>

#include "common/base/checksum.h"
#include "common/base/log.h"
#include "common/base/text.h"
#include "common/base/words.h"

namespace lumeofs::metad {
namespace {

constexpr uint64_t kJournalBytesMax = uint64_t{256} << 20;
constexpr size_t kAppendedAtOnce = size_t{256} << 10;

std::string line_checksum(std::string_view body) {
    return fmt::format("{:016x}", checksum(as_view(body)));
}

}  // namespace

void Journal::open(FileSystem& fs, const std::string& dir, Nanos now) {
    fs_ = &fs;
    path_ = fmt::format("{}/{}", dir, name_);
    load(path_ + ".old", now);
    lines_in_file_ = load(path_, now);
    flushed_ = arrivals_;
}

size_t Journal::load(const std::string& path, Nanos now) {
    const Result<Bytes> bytes = read_file(*fs_, path, kJournalBytesMax);
    if (bytes.code() == Errc::noent) return 0;
    if (!bytes) {
        LFS_LOG(warn, "cannot load the history in {}: {}", path, bytes.status().text());
        return capacity_;  // the next flush starts a new file
    }
    for (std::string_view rest = as_text(*bytes); !rest.empty();) {
        std::string_view body = take_until(rest, '\n');
        body = take_until(body, '\0');  // a power failure can extend the file with zeros
        if (const std::string_view sum = take_until(body, ' '); sum != line_checksum(body))
            continue;
        const uint64_t at = parse_number(take_until(body, ' ')).value_or(0);
        add({static_cast<Nanos>(at), std::string(body)}, now);
    }
    return static_cast<size_t>(std::ranges::count(*bytes, '\n'));
}

void Journal::add(Line line, Nanos now) {
    if (line.at < 0 || line.text.contains('\n')) return;
    const auto [added, is_new] = lines_.try_emplace(std::move(line), arrivals_ + 1);
    if (!is_new) return;
    by_arrival_[++arrivals_] = &added->first;
    if (lines_.size() <= capacity_) return;
    const auto first = lines_.begin(), last = std::prev(lines_.end());
    const auto victim = last->first.at - now > now - first->first.at ? last : first;
    by_arrival_.erase(victim->second);
    lines_.erase(victim);
}

Status Journal::flush() {
    while (fs_ != nullptr && by_arrival_.upper_bound(flushed_) != by_arrival_.end())
        LFS_TRY(append_some());
    return {};
}

Status Journal::append_some() {
    LFS_ASSIGN(const bool exists, fs_->exists(path_));
    if (!exists) {
        LFS_TRY(fs_->make_dirs(parent_dir(path_)));
        lines_in_file_ = 0;
    } else if (lines_in_file_ >= capacity_) {
        LFS_TRY(fs_->rename(path_, path_ + ".old"));
        lines_in_file_ = 0;
    }
    std::string text;
    size_t count = lines_in_file_;
    auto next = by_arrival_.upper_bound(flushed_);
    for (; next != by_arrival_.end() && count < capacity_ && text.size() < kAppendedAtOnce;
         ++next) {
        const std::string body = fmt::format("{} {}", next->second->at, next->second->text);
        text += fmt::format("\n{} {}", line_checksum(body), body);
        ++count;
    }
    LFS_ASSIGN(const auto file, fs_->open(path_, {.create = true}));
    LFS_ASSIGN(const uint64_t size, file->size());
    if (Status written = file->write_at(size, as_view(text)); !written.is_ok()) {
        ignore(file->truncate(size), "loading skips a partial line");
        return written;
    }
    lines_in_file_ = count;
    flushed_ = std::prev(next)->first;
    return {};
}

}  // namespace lumeofs::metad

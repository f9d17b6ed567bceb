// SPDX-License-Identifier: Apache-2.0
#include "metad/chunks/repair/trash_surplus.h"

#include <sys/stat.h>

#include <algorithm>
#include <map>
#include <set>

namespace lumeofs::metad {
namespace {

constexpr Nanos kVersionLifetime = kHour;
constexpr size_t kNewestVersionsKept = 3;
constexpr uint32_t kEarlierVersionsRead = 32;
constexpr Nanos kTemporaryLifetime = kMinute;
constexpr Nanos kTemporaryKeptAtLeast = 10 * kMinute;
constexpr Nanos kTemporaryCountedEvery = 10 * kSecond;
constexpr uint32_t kTrashEntriesPerStep = 128;

// A file from the future was created under a wrong clock, and may be old.
Nanos lifetime_of(const TrashRow& entry, const wire::AttrT& file) {
    const Nanos lifetime = static_cast<Nanos>(entry.entry) - file.btime_ns;
    return lifetime < 0 ? INT64_MAX : lifetime;
}

TrashRow before_contents_of(InodeId directory) {
    TrashRow cursor;
    cursor.parent = directory;
    return cursor;
}

}  // namespace

bool TrashSurplus::search(Nanos now) {
    // A corrected clock numbers new entries below the cursors.
    if (last_search_ == 0 || now < last_search_) {
        versions_cursor_ = static_cast<uint64_t>(std::max<Nanos>(now - kHour, 0));
        temporary_cursor_ = temporary_end_ = 0;
        counted_at_ = 0;
    }
    last_search_ = now;
    if (walks_.empty()) return search_versions(now) || search_temporary(now);
    walk_directory();
    return true;
}

bool TrashSurplus::search_versions(Nanos now) {
    struct Path {
        TrashRow newest;
        uint32_t count = 0;
    };
    std::map<std::pair<InodeId, std::string>, Path> paths;
    for (const TrashRow& entry : state_->trash_after(versions_cursor_, kTrashEntriesPerStep)) {
        if (entry.entry > static_cast<uint64_t>(now)) break;
        versions_cursor_ = entry.entry;
        Path& path = paths[{entry.parent, entry.name}];
        path = {entry, path.count + 1};
    }
    for (const auto& [key, path] : paths) judge_versions(path.newest, path.count);
    return !paths.empty();
}

void TrashSurplus::judge_versions(const TrashRow& newest, uint32_t count) {
    const auto entries = state_->trash_of_name(newest, count + kEarlierVersionsRead);
    if (entries.size() <= kNewestVersionsKept) return;
    std::map<uint32_t, std::vector<std::pair<TrashRow, wire::AttrT>>> by_owner;
    std::set<InodeId> seen;
    for (const TrashRow& entry : entries) {
        std::optional<wire::AttrT> file = state_->any_inode(entry.ino);
        if (!file) continue;
        if (!seen.insert(entry.ino).second) {
            surplus_.push_back(entry);  // a later entry has the same name and inode
        } else if (lifetime_of(entry, *file) < kVersionLifetime) {
            by_owner[file->uid].emplace_back(entry, *file);
        }
    }
    for (const auto& [uid, versions] : by_owner) {
        Nanos longest = 0, second_longest = 0, last_birth = 0;  // of the later ones
        for (size_t i = 0; i + 1 < versions.size(); ++i) {
            const auto& [entry, file] = versions[i];
            const Nanos lifetime = lifetime_of(entry, file);
            const bool has_successor = last_birth > static_cast<Nanos>(entry.entry);
            if (i >= kNewestVersionsKept && has_successor && lifetime <= 2 * second_longest)
                give_up(entry, file);
            second_longest = std::max(second_longest, std::min(longest, lifetime));
            longest = std::max(longest, lifetime);
            last_birth = std::max(last_birth, file.btime_ns);
        }
    }
}

void TrashSurplus::give_up(const TrashRow& entry, const wire::AttrT& file) {
    if (!S_ISDIR(file.mode)) return surplus_.push_back(entry);
    walks_.push_back({entry, before_contents_of(entry.ino)});
}

// Subdirectories go on top of the stack, so all contents precede their directory.
void TrashSurplus::walk_directory() {
    const auto page = state_->trash_in_directory(walks_.back().cursor, kTrashEntriesPerStep);
    if (page.empty()) {
        surplus_.push_back(walks_.back().directory);
        return walks_.pop_back();
    }
    walks_.back().cursor = page.back();
    for (const TrashRow& entry : page) {
        const std::optional<wire::AttrT> file = state_->any_inode(entry.ino);
        if (file && lifetime_of(entry, *file) < kVersionLifetime) give_up(entry, *file);
    }
}

bool TrashSurplus::search_temporary(Nanos now) {
    if (now - counted_at_ >= kTemporaryCountedEvery) {
        counted_at_ = now;
        temporary_end_ =
            std::min(state_->young_trash_before_newest(temporary_max_),
                     static_cast<uint64_t>(std::max<Nanos>(now - kTemporaryKeptAtLeast, 0)));
    }
    if (temporary_cursor_ >= temporary_end_) return false;
    if (temporary_cursor_ == 0) {
        for (const TrashRow& first : state_->young_trash(INT64_MAX, 1))
            temporary_cursor_ = first.entry - 1;
    }
    const uint64_t before = temporary_cursor_;
    for (const TrashRow& entry : state_->trash_after(before, kTrashEntriesPerStep)) {
        if (entry.entry > temporary_end_) break;
        temporary_cursor_ = entry.entry;
        const std::optional<wire::AttrT> file = state_->any_inode(entry.ino);
        if (file && lifetime_of(entry, *file) < kTemporaryLifetime) surplus_.push_back(entry);
    }
    return temporary_cursor_ != before;
}

std::vector<uint64_t> TrashSurplus::next_batch() {
    std::vector<uint64_t> batch;
    const auto is_in_batch = [&batch](const TrashRow& entry) {
        return std::ranges::find(batch, entry.entry) != batch.end();
    };
    const auto can_go = [&](const TrashRow& entry) {
        const auto stored = state_->trash_after(entry.entry - 1, 1);
        if (stored.empty() || stored[0].entry != entry.entry) return false;
        const auto limit = static_cast<uint32_t>(batch.size() + 1);
        return std::ranges::all_of(state_->trash_in_directory(before_contents_of(entry.ino), limit),
                                   is_in_batch);
    };
    while (batch.size() < std::min<size_t>(surplus_.size(), kPurgedPerCommand)) {
        const auto next = surplus_.begin() + static_cast<ptrdiff_t>(batch.size());
        can_go(*next) ? batch.push_back(next->entry) : void(surplus_.erase(next));
    }
    return batch;
}

}  // namespace lumeofs::metad

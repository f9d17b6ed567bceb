// SPDX-License-Identifier: Apache-2.0
#include "client/names/kept_listing.h"

#include <sys/stat.h>

#include <algorithm>
#include <utility>

#include "common/base/planted_bug.h"

namespace lumeofs::client {
namespace {

constexpr size_t kNamesAtOnce = 512;
constexpr size_t kSubdirectoryNodeBytes = 48;
constexpr size_t kIndexNodeBytes = 48;
// The index of a longer listing could push its own directory out of the cache.
constexpr size_t kFollowedMax = size_t{256} * 1024;

size_t hash_of_name(std::string_view name) { return std::hash<std::string_view>()(name); }

}  // namespace

void KeptListing::keep(const wire::MetaReplyT& page, uint64_t cookie) {
    if (version_ < page.attr->version) {
        *this = {};
        version_ = page.attr->version;
        parent_ = InodeId{page.attr->parent};
        last_cookie_ = page.changes;
    }
    const uint64_t last = names_.empty() ? 0 : names_.back().cookie;
    if (version_ != page.attr->version || cookie > last || at_end_) return;
    for (const auto& from : page.entries) {
        if (from->cookie > last) append(*from);
    }
    at_end_ = page.at_end;
    if (at_end_) names_.shrink_to_fit();
}

void KeptListing::append(const wire::DirEntryT& entry) {
    const InodeId ino{entry.ino};
    const uint64_t cookie = planted_bug("client.own_cookies") ? names_.size() + 1 : entry.cookie;
    if (!index_.empty()) index_.emplace(hash_of_name(entry.name), names_.size());
    names_.push_back({entry.name, ino, cookie, entry.type});
    name_bytes_ += name_heap_bytes(entry.name);
    if (entry.type == S_IFDIR >> 12)
        next_subdirectory_[std::exchange(last_subdirectory_, ino)] = ino;
}

bool KeptListing::may_catch_up() const {
    return at_end_ && last_cookie_ != 0 && !has_logged_edits_ &&
           names_.size() - removed_ > kNamesAtOnce && names_.size() <= kFollowedMax;
}

// The answer to a later request may have come first.
bool KeptListing::catch_up(const wire::MetaReplyT& page) {
    if (!page.cacheable || !page.at_end || !page.attr) return false;
    if (page.attr->version <= version_) return true;
    const auto is_new = [this](const auto& entry) { return entry->cookie > last_cookie_; };
    const auto added = static_cast<uint64_t>(std::ranges::count_if(page.entries, is_new));
    if (page.attr->version != *version_ + added || page.changes != last_cookie_ + added)
        return false;
    for (const auto& entry : page.entries) {
        if (!is_new(entry)) continue;
        if (find(entry->name)) return false;
        append(*entry);
    }
    version_ = page.attr->version;
    last_cookie_ = page.changes;
    return true;
}

bool KeptListing::is_current(const Attr& dir) const {
    return version_ == dir.version || (version_ && planted_bug("client.listing_outlives_change"));
}

void KeptListing::follow(const Edit& edit, uint64_t version, InodeId parent) {
    if (!at_end_ || last_cookie_ == 0 || version_ != version - 1) return;
    if (names_.size() > kFollowedMax || planted_bug("client.listing_outlives_change")) return;
    Name* source = find(edit.removed);
    if (!source && !edit.removed.empty()) return;
    if (!edit.added.empty()) {
        Name* target = find(edit.added);
        if (!target && source) {
            target = source;
        } else if (!target) {
            target = &names_.emplace_back();
            target->cookie = ++last_cookie_;
            has_logged_cookies_ |= edit.is_logged;
        }
        set_name(*target, edit.added);
        target->ino = edit.ino;
        target->type = static_cast<uint8_t>((edit.mode & S_IFMT) >> 12);
        if (target == source) source = nullptr;
    }
    if (source) remove(*source);
    has_logged_edits_ |= edit.is_logged;
    version_ = version;
    parent_ = parent;
}

KeptListing::Name* KeptListing::find(std::string_view name) {
    if (name.empty()) return nullptr;
    if (index_.empty()) {
        index_.reserve(names_.size());
        for (size_t i = 0; i < names_.size(); ++i) {
            if (names_[i].ino) index_.emplace(hash_of_name(names_[i].name), i);
        }
    }
    for (auto [at, end] = index_.equal_range(hash_of_name(name)); at != end; ++at) {
        if (names_[at->second].name == name) return &names_[at->second];
    }
    return nullptr;
}

// Requires: find() has built the index.
void KeptListing::set_name(Name& entry, std::string_view name) {
    const auto position = static_cast<size_t>(&entry - names_.data());
    const auto [first, end] = index_.equal_range(hash_of_name(entry.name));
    const auto old =
        std::find_if(first, end, [&](const auto& one) { return one.second == position; });
    if (old != end) index_.erase(old);
    name_bytes_ -= name_heap_bytes(entry.name);
    std::string(name).swap(entry.name);  // an assignment would keep the old memory
    name_bytes_ += name_heap_bytes(entry.name);
    if (!name.empty()) index_.emplace(hash_of_name(name), position);
}

// Closing each gap at once would make the removal of a large directory quadratic.
void KeptListing::remove(Name& entry) {
    set_name(entry, {});
    entry.ino = {};
    if (++removed_ <= names_.size() / 2) return;
    std::erase_if(names_, [](const Name& name) { return !name.ino; });
    names_.shrink_to_fit();
    removed_ = 0;
    index_.clear();
    index_.rehash(0);
}

std::optional<ListedNames> KeptListing::behind(uint64_t cookie, const Filter& filter) const {
    ListedNames piece{parent_, {}, false, last_cookie_};
    auto next = std::ranges::upper_bound(names_, cookie, {}, &Name::cookie);
    for (; next != names_.end() && piece.entries.size() < kNamesAtOnce; ++next) {
        if (!next->ino) continue;
        if (!filter(next->ino)) break;
        piece.entries.push_back({next->name, next->ino, next->type, next->cookie, {}});
    }
    piece.at_end = at_end_ && next == names_.end();
    if (piece.entries.empty() && !piece.at_end) return std::nullopt;
    return piece;
}

std::optional<uint64_t> KeptListing::skip(uint64_t cookie, const Filter& filter) const {
    auto next = std::ranges::upper_bound(names_, cookie, {}, &Name::cookie);
    for (; next != names_.end() && (!next->ino || filter(next->ino)); ++next) cookie = next->cookie;
    return at_end_ && next == names_.end() ? std::nullopt : std::optional(cookie);
}

InodeId KeptListing::subdirectory_after(InodeId previous) const {
    const auto next = next_subdirectory_.find(previous);
    return next == next_subdirectory_.end() ? InodeId{} : next->second;
}

size_t KeptListing::heap_bytes() const {
    return names_.capacity() * sizeof(Name) + name_bytes_ + index_.size() * kIndexNodeBytes +
           next_subdirectory_.size() * kSubdirectoryNodeBytes;
}

}  // namespace lumeofs::client

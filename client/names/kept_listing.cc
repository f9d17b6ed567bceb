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
        if (from->cookie <= last) continue;
        const InodeId ino{from->ino};
        const uint64_t its = planted_bug("client.own_cookies") ? names_.size() + 1 : from->cookie;
        names_.push_back({from->name, ino, its, from->type});
        name_bytes_ += name_heap_bytes(from->name);
        if (from->type == S_IFDIR >> 12)
            next_subdirectory_[std::exchange(last_subdirectory_, ino)] = ino;
    }
    at_end_ = page.at_end;
    if (at_end_) names_.shrink_to_fit();
}

bool KeptListing::is_current(const Attr& dir) const {
    return version_ == dir.version || (version_ && planted_bug("client.listing_outlives_change"));
}

std::optional<ListedNames> KeptListing::behind(uint64_t cookie, const Filter& filter) const {
    ListedNames piece{parent_, {}, false, last_cookie_};
    auto next = std::ranges::upper_bound(names_, cookie, {}, &Name::cookie);
    for (; next != names_.end() && piece.entries.size() < kNamesAtOnce && filter(next->ino); ++next)
        piece.entries.push_back({next->name, next->ino, next->type, next->cookie, {}});
    piece.at_end = at_end_ && next == names_.end();
    if (piece.entries.empty() && !piece.at_end) return std::nullopt;
    return piece;
}

std::optional<uint64_t> KeptListing::skip(uint64_t cookie, const Filter& filter) const {
    auto next = std::ranges::upper_bound(names_, cookie, {}, &Name::cookie);
    for (; next != names_.end() && filter(next->ino); ++next) cookie = next->cookie;
    return at_end_ && next == names_.end() ? std::nullopt : std::optional(cookie);
}

InodeId KeptListing::subdirectory_after(InodeId previous) const {
    const auto next = next_subdirectory_.find(previous);
    return next == next_subdirectory_.end() ? InodeId{} : next->second;
}

size_t KeptListing::heap_bytes() const {
    return names_.capacity() * sizeof(Name) + name_bytes_ +
           next_subdirectory_.size() * kSubdirectoryNodeBytes;
}

}  // namespace lumeofs::client

// SPDX-License-Identifier: Apache-2.0
#include "client/names/kept_listings.h"

#include <algorithm>

#include "common/base/planted_bug.h"

namespace lumeofs::client {
namespace {

constexpr size_t kSizeMax = 64 * 1024;  // then all are dropped
constexpr ptrdiff_t kNamesAtOnce = 512;

}  // namespace

void KeptListings::keep(const wire::MetaReplyT& page, uint64_t cookie) {
    if (size_ >= kSizeMax) clear();
    const auto [at, fresh] = directories_.try_emplace(InodeId{page.attr->ino});
    if (fresh) ++size_;
    Kept& kept = at->second;
    std::vector<DirEntry>& entries = kept.names.entries;
    if (kept.version < page.attr->version) {
        size_ -= entries.size();
        kept = {page.attr->version, {InodeId{page.attr->parent}, {}, false, page.changes}};
    }
    const uint64_t last = entries.empty() ? 0 : entries.back().cookie;
    if (kept.version != page.attr->version || cookie != last) return;
    for (const auto& from : page.entries) {
        const uint64_t its = planted_bug("client.own_cookies") ? entries.size() + 1 : from->cookie;
        entries.push_back({from->name, InodeId{from->ino}, from->type, its, {}});
    }
    size_ += page.entries.size();
    kept.names.at_end = page.at_end;
}

std::optional<ListedNames> KeptListings::behind(const Attr& dir, uint64_t cookie) const {
    const auto kept = directories_.find(dir.ino);
    if (kept == directories_.end()) return std::nullopt;
    if (kept->second.version != dir.version && !planted_bug("client.listing_outlives_change"))
        return std::nullopt;
    const ListedNames& all = kept->second.names;
    const auto first = std::ranges::upper_bound(all.entries, cookie, {}, &DirEntry::cookie);
    const auto end = first + std::min(all.entries.end() - first, kNamesAtOnce);
    if (first == end && !all.at_end) return std::nullopt;
    return ListedNames{
        all.parent, {first, end}, all.at_end && end == all.entries.end(), all.last_cookie};
}

void KeptListings::clear() {
    directories_.clear();
    size_ = 0;
}

}  // namespace lumeofs::client

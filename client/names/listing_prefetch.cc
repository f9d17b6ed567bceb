// SPDX-License-Identifier: Apache-2.0
#include "client/names/listing_prefetch.h"

#include <algorithm>
#include <utility>

namespace lumeofs::client {
namespace {

constexpr uint32_t kMissesUntilListing = 3;
constexpr uint32_t kPrefetchPageBytes = 64 * 1024;
constexpr int64_t kPrefetchPageEntries = 256;  // about, with attributes
constexpr int64_t kEntriesPerMiss = 16;
constexpr int64_t kEntriesPerAbsentName = 4;  // every create looks one up
constexpr int64_t kEntriesPerHit = 2;
constexpr int64_t kSkippedPerEntry = 64;
constexpr uint64_t kBudgetPerEntryOwed = 512;  // about the size of an entry

constexpr size_t kDirectoriesPerVisit = 8;  // the credit of one visit is never spent
constexpr size_t kDirectoriesAheadMax = 64;
constexpr uint64_t kBudgetPerDirectoryAhead = 1 << 20;
constexpr size_t kListingsInFlightMax = 32;
constexpr size_t kLevelsAscendedMax = 64;

constexpr uint32_t kIdleTicksMax = 20;
constexpr size_t kManyDirectories = 16 * 1024;  // then they are remembered for one tick

// The cookie of `first`, if `second` follows it directly.
std::optional<uint64_t> cookie_between(const KeptListing& listing, InodeId first, InodeId second) {
    InodeId previous;
    const auto cookie = listing.skip(0, [&](InodeId ino) {
        if (ino != second) previous = ino;
        return ino != second;
    });
    return previous == first ? cookie : std::nullopt;
}

}  // namespace

void ListingPrefetch::on_hit(const Caller& caller, InodeId dir) {
    const auto found = directories_.find(dir);
    if (found == directories_.end()) return;
    Directory& directory = found->second;
    if (directory.misses == 0) enter(caller, dir);
    earn(directory, kEntriesPerHit);
    if (directory.cookie != 0 && --directory.ahead < kPrefetchPageEntries)
        fetch_next(caller, dir, true);
}

void ListingPrefetch::on_miss(const Caller& caller, InodeId dir, Miss miss, InodeId found) {
    if (!may_fetch(caller, dir)) return;
    Directory& directory = directories_[dir];
    const bool plus = miss != Miss::absent_name;
    directory.idle_ticks = 0;
    directory.ahead = 0;
    earn(directory, plus ? kEntriesPerMiss : kEntriesPerAbsentName);
    // A scan has reached a gap, which eviction may have left anywhere.
    const InodeId before = std::exchange(directory.last_missed, found);
    const KeptListing* listing = before && found ? names_.cache().listing(dir) : nullptr;
    if (listing && directory.credit >= kPrefetchPageEntries && is_solvent())
        directory.cookie = cookie_between(*listing, before, found).value_or(directory.cookie);
    if (++directory.misses < kMissesUntilListing && miss != Miss::only_attributes) return;
    fetch_next(caller, dir, plus);
    if (plus) enter(caller, dir);
}

void ListingPrefetch::on_listing(const Caller& caller, InodeId dir, bool was_cached) {
    if (was_cached ? !directories_.contains(dir) : !may_fetch(caller, dir)) return;
    earn(directories_[dir], 2 * kPrefetchPageEntries);
    enter(caller, dir);
}

void ListingPrefetch::earn(Directory& directory, int64_t entries) {
    directory.credit = std::min(directory.credit + entries, kEntryCreditMax);
    debt_ -= std::min(debt_, entries);
}

// Random lookups in more directories than the cache holds would otherwise cost a page each.
bool ListingPrefetch::is_solvent() const {
    const uint64_t most = names_.eviction().budget_bytes() / kBudgetPerEntryOwed;
    return debt_ < kEntryCreditMax + static_cast<int64_t>(most);
}

bool ListingPrefetch::is_fetching(InodeId dir) const {
    const auto found = directories_.find(dir);
    return found != directories_.end() && found->second.fetching;
}

void ListingPrefetch::after_fetch(InodeId dir, Task then) {
    directories_.at(dir).waiting.push_back(std::move(then));
}

void ListingPrefetch::tick() {
    const uint32_t most = directories_.size() > kManyDirectories ? 1 : kIdleTicksMax;
    for (auto at = directories_.begin(); at != directories_.end();) {
        const bool expired = !at->second.fetching && ++at->second.idle_ticks > most;
        at = expired ? directories_.erase(at) : std::next(at);
    }
    if (tree_credit_ > 0) tree_credit_ -= 1 + tree_credit_ / 4;
}

// A listing would make the name log leave early.
bool ListingPrefetch::may_fetch(const Caller& caller, InodeId dir) const {
    NameCache& cache = names_.cache();
    return names_.counts(caller) && cache.grants().limit() != 0 && cache.has(dir) &&
           !cache.is_written(dir) && names_.log().position_of(dir) == 0;
}

void ListingPrefetch::fetch_next(const Caller& caller, InodeId dir, bool plus) {
    Directory& directory = directories_.at(dir);
    if (directory.fetching || directory.credit < kPrefetchPageEntries || !is_solvent() ||
        !may_fetch(caller, dir))
        return;
    const NameCache& cache = names_.cache();
    std::optional<uint64_t> cookie = plus ? directory.cookie : cache.unlisted_from(dir);
    int64_t skipped = 0;
    if (const KeptListing* listing = plus ? cache.listing(dir) : nullptr) {
        cookie = listing->skip(directory.cookie, [&](InodeId ino) {
            ++skipped;
            return cache.has_attr(ino);
        });
    }
    if (cookie) return fetch(caller, dir, *cookie, plus, dir);
    directory.cookie = 0;
    // Otherwise every few misses would scan a huge directory that lacks nothing else.
    directory.credit = -skipped / kSkippedPerEntry;
}

// `origin`: the directory that the program is in.
void ListingPrefetch::fetch(
    const Caller& caller, InodeId dir, uint64_t cookie, bool plus, InodeId origin) {
    directories_[dir].fetching = true;
    ++in_flight_;
    wire::ReadDirT op;
    op.ino = dir.value;
    op.cookie = cookie;
    op.max_bytes = kPrefetchPageBytes;
    op.plus = plus;
    op.prefetch = true;
    names_.list(caller, op, [=, this](const MetaAnswer& answer) {
        const wire::MetaReplyT& page = answer.reply;
        const auto count = static_cast<int64_t>(page.entries.size());
        const bool goes_on = count > 0 && !page.at_end;
        Directory& directory = directories_.at(dir);
        --in_flight_;
        directory.fetching = false;
        directory.idle_ticks = 0;
        directory.credit -= count;
        directory.ahead += count;
        debt_ += count;
        if (plus) directory.cookie = goes_on ? page.entries.back()->cookie : 0;
        // Another pass must be earned.
        if (!goes_on && (plus || !page.attr)) directory.credit = 0;
        const std::vector<Task> waiting = std::exchange(directory.waiting, {});
        if (plus) look_ahead(caller, origin);
        for (const Task& then : waiting) then();
    });
}

// --- trees

void ListingPrefetch::enter(const Caller& caller, InodeId dir) {
    if (std::exchange(directories_[dir].entered, true)) return;
    const NameCache& cache = names_.cache();
    if (!cache.listing(cache.listed_parent(dir))) return;
    tree_credit_ = std::min(tree_credit_ + kDirectoriesPerVisit, 2 * kDirectoriesAheadMax);
    look_ahead(caller, dir);
}

void ListingPrefetch::look_ahead(const Caller& caller, InodeId origin) {
    uint64_t left = std::clamp<uint64_t>(
        names_.eviction().budget_bytes() / kBudgetPerDirectoryAhead, 4, kDirectoriesAheadMax);
    for (InodeId dir = next_in_tree(origin); dir && left > 0; dir = next_in_tree(dir), --left) {
        if (tree_credit_ <= kDirectoriesPerVisit || in_flight_ >= kListingsInFlightMax ||
            !is_solvent())
            return;
        if (directories_.contains(dir) || names_.cache().listing(dir) || !may_fetch(caller, dir))
            continue;
        --tree_credit_;
        fetch(caller, dir, 0, true, origin);
    }
}

// In depth-first order, as far as listings are cached.
InodeId ListingPrefetch::next_in_tree(InodeId dir) const {
    const NameCache& cache = names_.cache();
    InodeId previous;
    for (size_t level = 0; dir && level < kLevelsAscendedMax; ++level) {
        const KeptListing* listing = cache.listing(dir);
        if (previous && !listing) break;
        if (const InodeId next = listing ? listing->subdirectory_after(previous) : InodeId{})
            return next;
        previous = std::exchange(dir, cache.listed_parent(dir));
    }
    return {};
}

}  // namespace lumeofs::client

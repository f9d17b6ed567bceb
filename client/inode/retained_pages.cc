// SPDX-License-Identifier: Apache-2.0
#include "client/inode/retained_pages.h"

#include <algorithm>

namespace lumeofs::client {

void RetainedPages::restored(std::optional<PageVersion> version) {
    state_ = version ? State::versioned : State::unknown;
    version_ = version.value_or(PageVersion());
    outdated_dropped(++changes_);
}

void RetainedPages::filled() {
    invalidated();
    state_ = State::current;
}

void RetainedPages::lease_began(PageVersion now) {
    if (state_ != State::versioned) return;
    if (now.rewrites != version_.rewrites || now.size < version_.size) return invalidated();
    state_ = State::current;
    if (now.size > version_.size) written({version_.size, now.size - version_.size}, version_.size);
}

void RetainedPages::lease_ended(std::optional<PageVersion> committed) {
    if (state_ != State::current) return;
    if (!committed) return invalidated();
    state_ = State::versioned;
    version_ = *committed;
}

void RetainedPages::written(DataRange range, uint64_t old_size) {
    if (state_ != State::current) return invalidated();
    ++changes_;
    if (range.end() >= std::min(old_size, outdated_from_) || overwritten_.size() == kRangesMax) {
        outdated_from_ = std::min(outdated_from_, range.offset);
    } else if (!overwritten_.empty() && overwritten_.back().end() == range.offset) {
        overwritten_.back().length += range.length;
    } else {
        overwritten_.push_back(range);
    }
}

void RetainedPages::outdated_dropped(uint64_t changes_then) {
    if (changes_then != changes_) return;
    outdated_from_ = kFileSizeLimit;
    overwritten_.clear();
}

std::vector<DataRange> RetainedPages::outdated() const {
    std::vector<DataRange> ranges = overwritten_;
    if (outdated_from_ < kFileSizeLimit)
        ranges.push_back({outdated_from_, kFileSizeLimit - outdated_from_});
    return ranges;
}

std::optional<PageVersion> RetainedPages::version(std::optional<PageVersion> leased) const {
    if (state_ == State::unknown) return std::nullopt;
    std::optional<PageVersion> version = state_ == State::current ? leased : version_;
    if (!version) return std::nullopt;
    for (const DataRange& range : outdated()) version->size = std::min(version->size, range.offset);
    return version->size > 0 ? version : std::nullopt;
}

}  // namespace lumeofs::client

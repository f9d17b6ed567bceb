// SPDX-License-Identifier: Apache-2.0
#include "client/inode/read_cache.h"

#include <algorithm>
#include <utility>

namespace lumeofs::client {

bool Segment::wanted() const {
    return std::any_of(
        waiting.begin(), waiting.end(), [](const Waiter& one) { return is_waited_for(one.fate); });
}

void Segment::fill(Result<Buffer> result) {
    data = std::move(result);
    ready = true;
    const std::vector<Waiter> waiters = std::exchange(waiting, {});
    for (const Waiter& one : waiters) one.call();
}

std::shared_ptr<Segment> ReadCache::find(uint64_t offset) const {
    auto it = segments_.upper_bound(offset);
    if (it == segments_.begin()) return nullptr;
    --it;
    return it->second->end() > offset ? it->second : nullptr;
}

uint64_t ReadCache::next_start(uint64_t offset) const {
    auto it = segments_.upper_bound(offset);
    return it == segments_.end() ? UINT64_MAX : it->first;
}

// Unread data would have to be fetched again, so it is evicted last, and no more than necessary.
void ReadCache::make_room(uint64_t length) {
    const auto full = [&] { return budget_->bytes_ + length > budget_->limit_; };
    std::list<ReadCache*>& by_use = budget_->by_use_;
    constexpr int kScanMax = 256;
    auto next = by_use.begin();
    for (int seen = 0; seen < kScanMax && full() && *next != this; ++seen) {
        ReadCache& other = **next++;
        other.drop_before(other.is_idle() ? UINT64_MAX : other.read_to_);
    }
    while (full() && by_use.front() != this) {
        by_use.front()->erase(std::prev(by_use.front()->segments_.end()));
    }
}

// Others have fetched a whole budget since its last use, and it is not waiting for a slow disk.
bool ReadCache::is_idle() const {
    return budget_->fetched_ - last_use_ > budget_->limit_ &&
           std::ranges::all_of(segments_, [](const auto& one) { return one.second->ready; });
}

void ReadCache::note_read(uint64_t end) {
    read_to_ = end;
    if (find(end - 1)) last_use_ = budget_->fetched_;
}

std::shared_ptr<Segment> ReadCache::add(uint64_t offset, uint64_t length) {
    std::list<ReadCache*>& by_use = budget_->by_use_;
    if (segments_.empty()) {
        place_ = by_use.insert(by_use.end(), this);
    } else {
        by_use.splice(by_use.end(), by_use, place_);
    }
    make_room(length);
    auto segment = std::make_shared<Segment>();
    segment->offset = offset;
    segment->length = length;
    segments_[offset] = segment;
    bytes_ += length;
    budget_->bytes_ += length;
    last_use_ = budget_->fetched_ += length;
    return segment;
}

// A file is being streamed if more than its first read-ahead is unread. Streams that started
// earlier can hold more than an equal share; a later one then gets only what is left.
uint64_t ReadCache::fair_share() const {
    constexpr uint64_t kMinShare = 4 * kReadAheadMin;
    const uint64_t limit = budget_->limit_;
    uint64_t streams = 1;
    uint64_t left = limit;
    auto other = budget_->by_use_.rbegin();
    for (uint64_t seen = 1; other != budget_->by_use_.rend() && seen < limit / kMinShare;
         ++seen, ++other) {
        if (*other == this || (*other)->read_to_ == 0 || (*other)->is_idle()) continue;
        const uint64_t end = (*other)->segments_.rbegin()->second->end();
        if (end <= (*other)->read_to_ + kReadAheadMin) continue;
        ++streams;
        left -= std::min(left, (*other)->bytes_);
    }
    return std::min(limit / streams, std::max(left / (streams > 1 ? 2 : 1), kMinShare));
}

void ReadCache::erase(std::map<uint64_t, std::shared_ptr<Segment>>::iterator at) {
    bytes_ -= at->second->length;
    budget_->bytes_ -= at->second->length;
    segments_.erase(at);
    if (segments_.empty()) budget_->by_use_.erase(place_);
}

void ReadCache::drop(uint64_t offset, uint64_t length) {
    auto it = segments_.upper_bound(offset);
    if (it != segments_.begin()) --it;
    while (it != segments_.end() && it->first < offset + length) {
        auto next = std::next(it);
        if (it->second->end() > offset) erase(it);
        it = next;
    }
}

void ReadCache::drop_before(uint64_t offset) {
    while (!segments_.empty() && segments_.begin()->second->end() <= offset) {
        erase(segments_.begin());
    }
}

void ReadCache::clear() {
    while (!segments_.empty()) erase(segments_.begin());
}

uint64_t ReadAhead::on_read(uint64_t offset, uint64_t length, uint64_t window_max) {
    // The kernel sends read-ahead requests in parallel, so they may come a little out of order.
    const uint64_t slack = std::max(window_, kReadAheadMin);
    const bool near = offset + slack >= expected_ && offset <= expected_ + slack;
    if (!near) {
        expected_ = offset + length;
        window_ = 0;
        return 0;
    }
    if (offset + length > expected_) {
        expected_ = offset + length;
        window_ = window_ == 0 ? kReadAheadMin : window_ * 2;
    }
    window_ = std::min(window_, window_max);
    return window_ == 0 ? 0 : expected_ + window_;
}

}  // namespace lumeofs::client

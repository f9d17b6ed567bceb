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

// Consumed data goes first, then the far ends of the streams that were used longest ago.
void CacheBudget::set_limit(uint64_t bytes) {
    limit_ = bytes;
    set_lent(lent_);
    for (auto next = by_use_.begin(); next != by_use_.end() && bytes_ > usable();) {
        const ReadStream& stream = **next++;
        stream.cache->drop_before(stream.read_to, stream.reader);
    }
    while (bytes_ > usable())
        by_use_.front()->cache->drop(by_use_.front()->segments.rbegin()->first, 1);
}

std::shared_ptr<Segment> ReadCache::find(uint64_t offset) const {
    auto it = segments_.upper_bound(offset);
    if (it == segments_.begin()) return nullptr;
    --it;
    return it->second.segment->end() > offset ? it->second.segment : nullptr;
}

std::shared_ptr<Segment> ReadCache::claim(uint64_t offset, const ReaderId& reader) {
    std::shared_ptr<Segment> segment = find(offset);
    if (!segment) return nullptr;
    Entry& entry = segments_.at(segment->offset);
    if (entry.stream->reader.expired() || entry.stream->read_to >= segment->end()) {
        discharge(entry);
        charge(entry, reader);
    }
    return segment;
}

uint64_t ReadCache::next_start(uint64_t offset) const {
    auto it = segments_.upper_bound(offset);
    return it == segments_.end() ? UINT64_MAX : it->first;
}

// Unread data would have to be fetched again, so it is evicted last, and no more than necessary.
void ReadCache::make_room(ReadStream& own, uint64_t added_offset) {
    const auto full = [&] { return budget_->bytes_ > budget_->usable(); };
    std::list<ReadStream*>& by_use = budget_->by_use_;
    constexpr int kScanMax = 256;
    auto next = by_use.begin();
    for (int seen = 0; seen < kScanMax && full() && *next != &own; ++seen) {
        const ReadStream& other = **next++;
        other.cache->drop_before(is_idle(other) ? UINT64_MAX : other.read_to, other.reader);
    }
    // A reader that seeks backwards leaves its old windows behind.
    const uint64_t share = full() ? fair_share(own.reader) : 0;
    while (full() && own.bytes > share && own.segments.rbegin()->first > added_offset)
        erase(own.segments.rbegin()->first);
    while (full() && by_use.front() != &own)
        by_use.front()->cache->erase(by_use.front()->segments.rbegin()->first);
}

// Its reader is gone, or others have fetched a whole budget since its last use. And it is not
// waiting for a slow disk.
bool ReadCache::is_idle(const ReadStream& stream) const {
    const bool is_closed = stream.read_to != 0 && stream.reader.expired();
    return (is_closed || budget_->fetched_ - stream.last_use > budget_->limit_) &&
           std::ranges::all_of(stream.segments, [](const auto& one) { return one.second->ready; });
}

void ReadCache::note_read(uint64_t end, const ReaderId& reader) {
    const bool is_cached = claim(end - 1, reader) != nullptr;
    const auto stream = streams_.find(reader);
    if (stream == streams_.end()) return;
    stream->second.read_to = end;
    if (is_cached) stream->second.last_use = budget_->fetched_;
}

std::shared_ptr<Segment> ReadCache::add(uint64_t offset, uint64_t length, const ReaderId& reader) {
    Entry& entry = segments_[offset];
    entry.segment = std::make_shared<Segment>();
    entry.segment->offset = offset;
    entry.segment->length = length;
    bytes_ += length;
    budget_->bytes_ += length;
    charge(entry, reader);
    budget_->by_use_.splice(budget_->by_use_.end(), budget_->by_use_, entry.stream->place);
    make_room(*entry.stream, offset);
    entry.stream->last_use = budget_->fetched_ += length;
    return entry.segment;
}

// A stream is active if more than its first read-ahead is unread. Streams that started
// earlier can hold more than an equal share; a later one then gets only what is left.
uint64_t ReadCache::fair_share(const ReaderId& reader) const {
    constexpr uint64_t kMinShare = 4 * kReadAheadMin;
    const auto own = streams_.find(reader);
    const uint64_t limit = budget_->usable();
    uint64_t streams = 1, of_user = 1;
    std::vector<uint32_t> other_users;
    uint64_t left = limit;
    auto next = budget_->by_use_.rbegin();
    for (uint64_t seen = 1; next != budget_->by_use_.rend() && seen < limit / kMinShare; ++seen) {
        const ReadStream& other = **next++;
        if (own != streams_.end() && &other == &own->second) continue;
        if (other.read_to == 0 || is_idle(other)) continue;
        if (other.segments.rbegin()->second->end() <= other.read_to + kReadAheadMin) continue;
        ++streams;
        left -= std::min(left, other.bytes);
        if (other.user == user_) {
            ++of_user;
        } else if (std::ranges::find(other_users, other.user) == other_users.end()) {
            other_users.push_back(other.user);
        }
    }
    const uint64_t equal =
        std::max(limit / (1 + other_users.size()) / of_user, std::min(limit / streams, kMinShare));
    return std::min(equal, std::max(left / (streams > 1 ? 2 : 1), kMinShare));
}

void ReadCache::charge(Entry& entry, const ReaderId& reader) {
    ReadStream& stream = streams_[reader];
    if (stream.segments.empty()) {
        stream.cache = this;
        stream.reader = reader;
        stream.user = user_;
        stream.place = budget_->by_use_.insert(budget_->by_use_.end(), &stream);
    }
    stream.segments.emplace(entry.segment->offset, entry.segment.get());
    stream.bytes += entry.segment->length;
    stream.last_use = budget_->fetched_;
    entry.stream = &stream;
}

void ReadCache::discharge(const Entry& entry) {
    ReadStream& stream = *entry.stream;
    stream.bytes -= entry.segment->length;
    stream.segments.erase(entry.segment->offset);
    if (!stream.segments.empty()) return;
    budget_->by_use_.erase(stream.place);
    streams_.erase(streams_.find(stream.reader));
}

void ReadCache::erase(uint64_t offset) {
    const Entry entry = std::move(segments_.extract(offset).mapped());
    entry.segment->dropped = true;
    bytes_ -= entry.segment->length;
    budget_->bytes_ -= entry.segment->length;
    discharge(entry);
}

void ReadCache::drop(uint64_t offset, uint64_t length) {
    auto it = segments_.upper_bound(offset);
    if (it != segments_.begin()) --it;
    while (it != segments_.end() && it->first < offset + length) {
        auto next = std::next(it);
        if (it->second.segment->end() > offset) erase(it->first);
        it = next;
    }
}

void ReadCache::drop_before(uint64_t offset, const ReaderId& reader) {
    const auto stream = streams_.find(reader);
    if (stream == streams_.end()) return;
    const auto& own = stream->second.segments;
    // The stream goes with its last segment.
    for (size_t left = own.size(); left > 0 && own.begin()->second->end() <= offset; --left)
        erase(own.begin()->first);
}

void ReadCache::clear() {
    while (!segments_.empty()) erase(segments_.begin()->first);
}

}  // namespace lumeofs::client

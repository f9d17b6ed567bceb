// SPDX-License-Identifier: Apache-2.0
#include "client/inode/write_buffer.h"

#include <algorithm>
#include <utility>

#include "common/base/assert.h"

namespace lumeofs::client {
namespace {

constexpr uint64_t kKeepAsItIs = 512 * 1024;  // a buffer this large is not copied
// A chunkd must merge, log and later move the ends of a write that are not whole units of its disk.
// The kernel cuts a write from an unaligned buffer of a program at any byte.
constexpr uint64_t kUnitBytes = 16 * 1024;
constexpr size_t kShortPiecesMin = 8;  // in flight; more only within kShortBytes
constexpr uint64_t kShortBytes = 256 * 1024;
constexpr uint64_t kFirstGrowth = 64 * 1024;
constexpr uint64_t kFullMin = 64 * 1024;  // a shorter extent at a boundary may be random access

uint64_t next_boundary(uint64_t offset) {
    return (offset / WriteBuffer::kPieceBytes + 1) * WriteBuffer::kPieceBytes;
}

uint64_t to_next_unit(uint64_t offset) { return (kUnitBytes - offset % kUnitBytes) % kUnitBytes; }

}  // namespace

WriteBuffer::Extent WriteBuffer::part(const Extent& extent, uint64_t skip, uint64_t length) {
    return {extent.block.slice(skip, length), length, extent.number};
}

void WriteBuffer::put(uint64_t offset, Extent extent) {
    bytes_ += extent.used;
    numbers_.insert(extent.number);
    waiting_.emplace(offset, std::move(extent));
}

WriteBuffer::Extents::iterator WriteBuffer::remove(Extents::iterator waiting) {
    numbers_.erase(numbers_.find(waiting->second.number));
    full_.erase(waiting->first);
    if (waiting_.size() == 1) taken_to_ = 0;
    return waiting_.erase(waiting);
}

uint64_t WriteBuffer::discard(uint64_t offset, uint64_t length) {
    uint64_t oldest = last_write_;
    const uint64_t end = offset + length;
    auto it = waiting_.upper_bound(offset);
    if (it != waiting_.begin()) --it;
    while (it != waiting_.end() && it->first < end) {
        const uint64_t from = it->first;
        const uint64_t to = from + it->second.used;
        if (to <= offset) {
            ++it;
            continue;
        }
        const Extent old = std::move(it->second);
        bytes_ -= old.used;
        oldest = std::min(oldest, old.number);
        it = remove(it);
        if (from < offset) put(from, part(old, 0, offset - from));
        if (to > end) put(end, part(old, end - from, to - end));
    }
    return oldest;
}

void WriteBuffer::discard_all() {
    for (const auto& [offset, extent] : waiting_) bytes_ -= extent.used;
    waiting_.clear();
    numbers_.clear();
    full_.clear();
}

void WriteBuffer::requeue(std::vector<Piece> older) {
    for (Piece& piece : overlay(0, kFileSizeLimit)) older.push_back(std::move(piece));
    const uint64_t last = last_write_;
    *this = WriteBuffer();
    for (const Piece& piece : older) {
        last_write_ = 0;
        write(piece.offset, piece.data);
    }
    last_write_ = last;
}

WriteBuffer::Extents::iterator WriteBuffer::ending_at(uint64_t offset) {
    const auto after = waiting_.lower_bound(offset);
    if (after == waiting_.begin()) return waiting_.end();
    const auto it = std::prev(after);
    return it->first + it->second.used == offset ? it : waiting_.end();
}

// Adds to the extent that ends where the write starts, if it is one that grows.
bool WriteBuffer::append(uint64_t offset, const Buffer& data, uint64_t number) {
    const auto it = ending_at(offset);
    if (it == waiting_.end()) return false;
    Extent& extent = it->second;
    const uint64_t limit = next_boundary(it->first) - it->first;
    const uint64_t need = extent.used + data.size();
    if (need > std::max(limit, uint64_t{extent.block.size()})) return false;
    if (need > extent.block.size()) {
        const uint64_t grown = std::max({kFirstGrowth, uint64_t{extent.block.size()} * 4, need});
        Buffer block = Buffer::allocate(std::min(grown, limit));
        std::memcpy(block.mutable_data(), extent.block.data(), extent.used);
        extent.block = std::move(block);
    }
    std::memcpy(extent.block.mutable_data() + extent.used, data.data(), data.size());
    extent.used = need;
    if (number < extent.number) {
        numbers_.erase(numbers_.find(extent.number));
        numbers_.insert(extent.number = number);
    }
    bytes_ += data.size();
    return true;
}

void WriteBuffer::write(uint64_t offset, const Buffer& data) {
    ++last_write_;
    if (data.empty()) return;
    // A flush that waits for replaced bytes waits for these instead.
    const uint64_t number = discard(offset, data.size());
    if (!keep(offset, data, number)) copy_in(offset, data, number);
}

// The bytes before the first whole unit complete the previous write, as the next completes this.
bool WriteBuffer::keep(uint64_t offset, const Buffer& data, uint64_t number) {
    const uint64_t head = to_next_unit(offset), missing = to_next_unit(offset + data.size());
    if (data.size() < head + kKeepAsItIs) return false;
    // A short extent would be left behind, unsent.
    const auto previous = ending_at(offset);
    if (head + missing != 0 && previous != waiting_.end() && previous->second.used < kKeepAsItIs)
        return false;
    const Buffer rest = data.slice(head, data.size() - head);
    Buffer block = missing == 0 ? rest : rest.take_room(missing);
    if (block.empty()) return false;
    copy_in(offset, data.slice(0, head), number);
    put(offset + head, {std::move(block), rest.size(), number});
    if (missing == 0) full_.insert(offset + head);
    return true;
}

void WriteBuffer::copy_in(uint64_t offset, const Buffer& data, uint64_t number) {
    for (uint64_t done = 0; done < data.size();) {
        const uint64_t at = offset + done;
        uint64_t take = std::min(data.size() - done, next_boundary(at) - at);
        if (const auto previous = ending_at(at); previous != waiting_.end()) {
            const uint64_t room = previous->second.block.size() - previous->second.used;
            if (room != 0) take = std::min(take, room);
        }
        const Buffer slice = data.slice(done, take);
        if (!append(at, slice, number)) {
            // A large write is probably continued.
            Buffer block = Buffer::allocate(take >= kKeepAsItIs ? next_boundary(at) - at : take);
            std::memcpy(block.mutable_data(), slice.data(), take);
            put(at, {std::move(block), take, number});
        }
        done += take;
        auto it = std::prev(waiting_.upper_bound(at));
        if (is_full(it)) full_.insert(it->first);
    }
}

bool WriteBuffer::is_full(Extents::const_iterator at) {
    const uint64_t used = at->second.used, end = at->first + used;
    return (used >= kKeepAsItIs && end % kUnitBytes == 0) ||
           (used >= kFullMin && end % kPieceBytes == 0);
}

bool WriteBuffer::in_flight_overlaps(uint64_t offset, uint64_t length) const {
    auto it = in_flight_.lower_bound(offset + length);
    if (it == in_flight_.begin()) return false;
    --it;  // they do not overlap each other, so the last one that starts before the end decides
    return it->first + it->second.used > offset;
}

bool WriteBuffer::has_room_for_short() const {
    size_t count = 0;
    uint64_t bytes = 0;
    for (const auto& [offset, piece] : in_flight_) {
        if (piece.used >= kKeepAsItIs) continue;
        ++count;
        bytes += piece.used;
    }
    return count < kShortPiecesMin || bytes < kShortBytes;
}

bool WriteBuffer::is_saturated(uint64_t offset) const {
    if (std::ssize(in_flight_) < kPiecesPerChunk) return false;
    const uint64_t start = offset / kChunkSize * kChunkSize;
    return std::count_if(in_flight_.lower_bound(start),
                         in_flight_.lower_bound(start + kChunkSize),
                         [](const auto& piece) { return piece.second.used >= kFullMin; }) >=
           kPiecesPerChunk;
}

std::optional<WriteBuffer::Piece> WriteBuffer::take_full() {
    for (auto it = full_.begin(); it != full_.end();) {
        auto extent = waiting_.find(*it);
        if (extent == waiting_.end() || !is_full(extent)) {
            it = full_.erase(it);
            continue;
        }
        if (is_saturated(*it)) {
            it = full_.lower_bound((*it / kChunkSize + 1) * kChunkSize);
            continue;
        }
        if (in_flight_overlaps(extent->first, extent->second.used)) {
            ++it;
            continue;
        }
        return take_from(extent);
    }
    return std::nullopt;
}

std::optional<WriteBuffer::Piece> WriteBuffer::take_any(uint64_t target) {
    if (numbers_.empty() || *numbers_.begin() > target) return std::nullopt;
    auto it = waiting_.lower_bound(taken_to_);
    for (size_t left = waiting_.size(); left > 0; --left, ++it) {
        if (it == waiting_.end()) it = waiting_.begin();
        if (it->second.number > target || is_saturated(it->first)) continue;
        if (in_flight_overlaps(it->first, it->second.used)) {
            continue;
        }
        taken_to_ = it->first;
        return take_from(it);
    }
    return std::nullopt;
}

// Makes a piece of the extent and of what follows it without a gap, within one chunk, up to
// kPieceBytes (a single large buffer: kMaxIoBytes). One extent: no copy.
WriteBuffer::Piece WriteBuffer::take_from(Extents::iterator first) {
    const uint64_t offset = first->first;
    const uint64_t chunk_end = (offset / kChunkSize + 1) * kChunkSize;
    const uint64_t own = std::min({first->second.used, kMaxIoBytes, chunk_end - offset});
    uint64_t end = offset + own;
    auto last = std::next(first);
    const uint64_t limit = std::min(chunk_end, std::max(end, next_boundary(offset)));
    while (own == first->second.used && last != waiting_.end() && last->first == end &&
           end + last->second.used <= limit &&
           !in_flight_overlaps(last->first, last->second.used)) {
        end += last->second.used;
        ++last;
    }
    Extent taken;
    taken.number = first->second.number;
    taken.used = end - offset;
    if (std::next(first) == last) {
        taken.block = first->second.block.slice(0, own);
        if (own < first->second.used) {
            Extent rest = part(first->second, own, first->second.used - own);
            bytes_ -= rest.used;  // put() counts it again
            put(end, std::move(rest));
            full_.insert(end);
        }
        remove(first);
    } else {
        taken.block = Buffer::allocate(taken.used);
        uint8_t* to = taken.block.mutable_data();
        while (first != last) {
            std::memcpy(to, first->second.block.data(), first->second.used);
            to += first->second.used;
            taken.number = std::min(taken.number, first->second.number);
            first = remove(first);
        }
    }
    Piece piece{offset, taken.block};
    in_flight_[offset] = std::move(taken);
    return piece;
}

std::pair<uint64_t, uint64_t> WriteBuffer::waiting_span() const {
    LFS_ASSERT(!waiting_.empty() && in_flight_.empty());
    return {waiting_.begin()->first, waiting_.rbegin()->first + waiting_.rbegin()->second.used};
}

WriteBuffer::Piece WriteBuffer::take_joined(const Piece& base) {
    const auto [from, to] = waiting_span();
    Extent joined{Buffer::allocate(to - from), to - from, *numbers_.begin()};
    uint8_t* const start = joined.block.mutable_data();
    if (bytes_ < joined.used) {
        LFS_ASSERT(base.offset <= from && to <= base.end());
        std::memcpy(start, base.data.data() + (from - base.offset), joined.used);
    }
    for (auto it = waiting_.begin(); it != waiting_.end(); it = remove(it))
        std::memcpy(start + (it->first - from), it->second.block.data(), it->second.used);
    bytes_ = joined.used;
    in_flight_[from] = joined;
    return {from, joined.block};
}

void WriteBuffer::finish(uint64_t offset) {
    auto it = in_flight_.find(offset);
    LFS_ASSERT(it != in_flight_.end());
    bytes_ -= it->second.used;
    in_flight_.erase(it);
}

std::vector<WriteBuffer::Piece> WriteBuffer::overlay(uint64_t offset, uint64_t length) const {
    const uint64_t end = offset + length;
    std::vector<Piece> result;
    auto clip = [&](uint64_t at, const Extent& extent, uint64_t from, uint64_t to) {
        const uint64_t low = std::max({at, from});
        const uint64_t high = std::min({at + extent.used, to});
        if (low < high) result.push_back({low, extent.block.slice(low - at, high - low)});
    };
    // In-flight bytes fill the gaps between the waiting ones, which are newer.
    auto fill = [&](uint64_t from, uint64_t to) {
        if (from >= to) return;
        auto it = in_flight_.upper_bound(from);
        if (it != in_flight_.begin()) --it;
        for (; it != in_flight_.end() && it->first < to; ++it) {
            clip(it->first, it->second, from, to);
        }
    };
    uint64_t at = offset;
    auto it = waiting_.upper_bound(offset);
    if (it != waiting_.begin()) --it;
    for (; it != waiting_.end() && it->first < end; ++it) {
        if (it->first + it->second.used <= offset) continue;
        fill(at, std::min(it->first, end));
        clip(it->first, it->second, offset, end);
        at = std::max(at, it->first + it->second.used);
    }
    fill(at, end);
    return result;
}

uint64_t WriteBuffer::last_clean() const {
    uint64_t oldest = numbers_.empty() ? last_write_ + 1 : *numbers_.begin();
    for (const auto& [offset, piece] : in_flight_) oldest = std::min(oldest, piece.number);
    return oldest - 1;
}

bool WriteBuffer::clean_up_to(uint64_t target) const {
    auto newer = [&](const auto& entry) { return entry.second.number > target; };
    return (numbers_.empty() || *numbers_.begin() > target) &&
           std::all_of(in_flight_.begin(), in_flight_.end(), newer);
}

}  // namespace lumeofs::client

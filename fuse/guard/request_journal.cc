// SPDX-License-Identifier: Apache-2.0
#include "fuse/guard/request_journal.h"

#include <linux/fuse.h>

#include <algorithm>
#include <cerrno>
#include <cstring>
#include <utility>

#include "common/base/log.h"
#include "fuse/guard/device_gate.h"
#include "fuse/kernel/device.h"

namespace lumeofs::fusefs {
namespace {

struct JournalHeader {
    uint32_t has_overflowed;
    uint32_t last_slot;  // the highest that was ever used
};

constexpr size_t kOwnersBytes = RequestJournal::kLargeSlots * sizeof(uint32_t);
constexpr size_t kLargeSlotsKept = 32;  // with their memory, while they are free

const fuse_in_header& request_in(const uint8_t* slot) {
    return *reinterpret_cast<const fuse_in_header*>(slot);
}

}  // namespace

Result<std::vector<Bytes>> RequestJournal::read(View memory, View large) {
    const auto* header = reinterpret_cast<const JournalHeader*>(memory.data());
    if (memory.size() < kBytes || header->has_overflowed != 0 || header->last_slot >= kSlots)
        return Status(Errc::corrupt, "the crashed client's record of requests is incomplete");
    std::unordered_map<size_t, View> rests;
    for (size_t i = 0; i < kLargeSlots && large.size() == kLargeBytes; ++i)
        rests[get_le<uint32_t>(&large[i * sizeof(uint32_t)])] =
            large.subspan(kOwnersBytes + i * kLargeSlotBytes, kLargeSlotBytes);
    std::vector<Bytes> requests;
    for (size_t number = 1; number <= header->last_slot; ++number) {
        const uint8_t* slot = &memory[number * kSlotBytes];
        const size_t size = request_in(slot).len;
        if (!awaits_reply(request_in(slot))) continue;
        Bytes& request = requests.emplace_back(slot, slot + std::min(size, kSlotBytes));
        const View rest =
            rests[number].first(std::min(size - request.size(), rests[number].size()));
        request.insert(request.end(), rest.begin(), rest.end());
    }
    std::ranges::sort(requests, {}, [](const Bytes& one) { return request_in(one.data()).unique; });
    return requests;
}

ssize_t RequestJournal::receive(int device, MutableView into) {
    const Place place = take_place();
    if (place.slot == nullptr) return read_through_gate(device, {{into.data(), into.size()}});
    uint8_t* const rest = place.rest.empty() ? &into[kSlotBytes] : place.rest.data();
    const ssize_t size =
        read_through_gate(device, {{place.slot, kSlotBytes}, {rest, into.size() - kSlotBytes}});
    const int error = errno;
    const auto bytes = static_cast<size_t>(std::max<ssize_t>(size, 0));
    std::memcpy(into.data(), place.slot, std::min(bytes, kSlotBytes));
    if (bytes > kSlotBytes && !place.rest.empty())
        std::memcpy(&into[kSlotBytes], rest, bytes - kSlotBytes);
    keep_if_awaited(place, size > 0);
    errno = error;
    return size;
}

void RequestJournal::add(View request) {
    const Place place = take_place();
    if (place.slot == nullptr) return;
    const View first = request.first(std::min(request.size(), kSlotBytes));
    std::copy_n(first.data(), first.size(), place.slot);
    if (!place.rest.empty())
        std::copy(request.begin() + std::ssize(first), request.end(), place.rest.begin());
    keep_if_awaited(place, true);
}

void RequestJournal::answered(uint64_t unique) {
    const std::lock_guard lock(mutex_);
    const auto entry = by_unique_.extract(unique);
    if (!entry) return;
    clear(entry.mapped().slot);
    clear_large(entry.mapped().rest, entry.mapped().is_trimmed);
}

RequestJournal::Place RequestJournal::take_place() {
    const std::lock_guard lock(mutex_);
    auto* header = reinterpret_cast<JournalHeader*>(memory_.bytes().data());
    if (free_.empty() && header->last_slot == kSlots - 1) {
        if (std::exchange(header->has_overflowed, 1) == 0)
            LFS_LOG(warn, "too many requests wait: this client cannot be restarted after a crash");
        return {};
    }
    // This touches the page: the kernel fails a request if it must fault for a killed process.
    if (free_.empty()) clear(&memory_.bytes()[++header->last_slot * kSlotBytes]);
    uint8_t* const slot = free_.back();
    free_.pop_back();
    return {slot, take_large_slot(slot)};
}

MutableView RequestJournal::take_large_slot(const uint8_t* slot) {
    if (free_large_.empty()) {
        if (released_large_.empty() && !large_.empty() && large_slots_used_ < kLargeSlots)
            released_large_.push_back(large_.subspan(
                kOwnersBytes + large_slots_used_++ * kLargeSlotBytes, kLargeSlotBytes));
        if (released_large_.empty() || !memory_.reserve(released_large_.back())) return {};
        free_large_.push_back(released_large_.back());
        released_large_.pop_back();
    }
    const MutableView taken = free_large_.back();
    free_large_.pop_back();
    owner_of(taken) =
        static_cast<uint32_t>(static_cast<size_t>(slot - memory_.bytes().data()) / kSlotBytes);
    return taken;
}

uint32_t& RequestJournal::owner_of(View large_slot) const {
    const auto offset = static_cast<size_t>(large_slot.data() - &large_[kOwnersBytes]);
    return reinterpret_cast<uint32_t*>(large_.data())[offset / kLargeSlotBytes];
}

void RequestJournal::keep_if_awaited(Place place, bool is_filled) {
    const std::lock_guard lock(mutex_);
    const fuse_in_header& request = request_in(place.slot);
    const bool is_awaited = is_filled && awaits_reply(request);
    if (!is_awaited || request.len <= kSlotBytes) clear_large(std::exchange(place.rest, {}), false);
    if (!is_awaited) return clear(place.slot);
    by_unique_[request.unique] = place;
    // Many pages may wait at once.
    if (!place.rest.empty() && by_unique_.size() > kLargeSlotsKept) {
        memory_.release(place.rest.subspan(request.len - kSlotBytes));
        by_unique_[request.unique].is_trimmed = true;
    }
}

void RequestJournal::clear_large(MutableView large_slot, bool is_trimmed) {
    if (large_slot.empty()) return;
    owner_of(large_slot) = 0;
    if (!is_trimmed && free_large_.size() < kLargeSlotsKept)
        return free_large_.push_back(large_slot);
    memory_.release(large_slot);
    released_large_.push_back(large_slot);
}

void RequestJournal::clear(uint8_t* slot) {
    reinterpret_cast<fuse_in_header*>(slot)->len = 0;
    free_.push_back(slot);
}

}  // namespace lumeofs::fusefs

// SPDX-License-Identifier: Apache-2.0
#include "fuse/guard/request_journal.h"

#include <linux/fuse.h>

#include <algorithm>
#include <cerrno>
#include <cstring>
#include <utility>

#include "common/base/log.h"
#include "fuse/guard/device_gate.h"

namespace lumeofs::fusefs {
namespace {

struct JournalHeader {
    uint32_t has_overflowed;
    uint32_t last_slot;  // the highest that was ever used
};

const fuse_in_header& request_in(const uint8_t* slot) {
    return *reinterpret_cast<const fuse_in_header*>(slot);
}

bool awaits_reply(const fuse_in_header& request) {
    return request.len >= sizeof request && request.opcode != FUSE_FORGET &&
           request.opcode != FUSE_BATCH_FORGET && request.opcode != FUSE_INTERRUPT;
}

}  // namespace

Result<std::vector<Bytes>> RequestJournal::read(View memory) {
    const auto* header = reinterpret_cast<const JournalHeader*>(memory.data());
    if (memory.size() < kBytes || header->has_overflowed != 0 || header->last_slot >= kSlots)
        return Status(Errc::corrupt, "the crashed client's record of requests is incomplete");
    std::vector<Bytes> requests;
    for (size_t number = 1; number <= header->last_slot; ++number) {
        const uint8_t* slot = &memory[number * kSlotBytes];
        if (awaits_reply(request_in(slot)))
            requests.emplace_back(slot, slot + std::min<size_t>(request_in(slot).len, kSlotBytes));
    }
    std::ranges::sort(requests, {}, [](const Bytes& one) { return request_in(one.data()).unique; });
    return requests;
}

ssize_t RequestJournal::receive(int device, MutableView into) {
    uint8_t* const slot = take_slot();
    if (slot == nullptr) return read_through_gate(device, {{into.data(), into.size()}});
    const ssize_t size = read_through_gate(
        device, {{slot, kSlotBytes}, {&into[kSlotBytes], into.size() - kSlotBytes}});
    const int error = errno;
    if (size > 0) std::memcpy(into.data(), slot, std::min(static_cast<size_t>(size), kSlotBytes));
    keep_if_awaited(slot, size > 0);
    errno = error;
    return size;
}

void RequestJournal::add(View request) {
    uint8_t* const slot = take_slot();
    if (slot == nullptr) return;
    std::memcpy(slot, request.data(), std::min(request.size(), kSlotBytes));
    keep_if_awaited(slot, true);
}

void RequestJournal::answered(uint64_t unique) {
    const std::lock_guard lock(mutex_);
    if (const auto entry = by_unique_.extract(unique)) clear(entry.mapped());
}

uint8_t* RequestJournal::take_slot() {
    const std::lock_guard lock(mutex_);
    auto* header = reinterpret_cast<JournalHeader*>(memory_.bytes().data());
    if (free_.empty() && header->last_slot == kSlots - 1) {
        if (std::exchange(header->has_overflowed, 1) == 0)
            LFS_LOG(warn, "too many requests wait: this client cannot be restarted after a crash");
        return nullptr;
    }
    // This touches the page: the kernel fails a request if it must fault for a killed process.
    if (free_.empty()) clear(&memory_.bytes()[++header->last_slot * kSlotBytes]);
    uint8_t* const slot = free_.back();
    free_.pop_back();
    return slot;
}

void RequestJournal::keep_if_awaited(uint8_t* slot, bool is_filled) {
    const std::lock_guard lock(mutex_);
    if (!is_filled || !awaits_reply(request_in(slot))) return clear(slot);
    by_unique_[request_in(slot).unique] = slot;
}

void RequestJournal::clear(uint8_t* slot) {
    reinterpret_cast<fuse_in_header*>(slot)->len = 0;
    free_.push_back(slot);
}

}  // namespace lumeofs::fusefs

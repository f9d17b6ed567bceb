// SPDX-License-Identifier: Apache-2.0
// RequestJournal: the unanswered requests, in memory that outlives the client. It stands in for
// FUSE_NOTIFY_RESEND before Linux 6.9 (U5).
//
// The kernel itself writes a slot during the read, and the slot is cleared after the reply. So a
// crash can leave a request that has ended, but never hide one that waits. Slot 0 is the header;
// any other is in use if its fuse_in_header has a length. The rest of a longer request is in a
// *large slot*, which names its slot. The journal shares a file with the CrashLedger, whose version
// covers this layout too. thread-safe.
#pragma once

#include <sys/types.h>

#include <mutex>
#include <unordered_map>
#include <vector>

#include "common/base/bytes.h"
#include "fuse/guard/shared_memory.h"

namespace lumeofs::fusefs {

class RequestJournal {
public:
    static constexpr size_t kSlotBytes = 512;  // enough for any query with a valid name
    static constexpr size_t kSlots = 65'536;
    static constexpr size_t kBytes = kSlots * kSlotBytes;  // only used slots take memory
    static constexpr size_t kLargeSlotBytes = (1 << 20) + 4'096;
    static constexpr size_t kLargeSlots = 2'048;
    static constexpr size_t kLargeBytes = kLargeSlots * (sizeof(uint32_t) + kLargeSlotBytes);

    // Requires: `memory` begins with kBytes of zeroes. `large` is a part of it with kLargeBytes of
    // them, or empty.
    explicit RequestJournal(SharedMemory memory, MutableView large = {})
        : memory_(std::move(memory)), large_(large) {}
    // The requests that a dead client has left, oldest first. One that has found no large slot is
    // cut to kSlotBytes.
    static Result<std::vector<Bytes>> read(View memory, View large = {});

    // As read(2). Requires: `into` is larger than a slot, and not larger than a large one.
    ssize_t receive(int device, MutableView into);
    void add(View request);  // one that a predecessor has received
    void answered(uint64_t unique);

private:
    struct Place {
        uint8_t* slot = nullptr;  // null: the journal is full
        MutableView rest;         // the large slot, if there is one
        bool is_trimmed = false;  // that has memory only for this request
    };

    Place take_place();
    MutableView take_large_slot(const uint8_t* slot);
    uint32_t& owner_of(View large_slot) const;
    void keep_if_awaited(Place place, bool is_filled);
    void clear(uint8_t* slot);
    void clear_large(MutableView large_slot, bool is_trimmed);

    const SharedMemory memory_;
    const MutableView large_;
    std::mutex mutex_;  // guards the header and the members below
    std::vector<uint8_t*> free_;
    std::vector<MutableView> free_large_, released_large_;  // with and without memory
    size_t large_slots_used_ = 0;
    std::unordered_map<uint64_t, Place> by_unique_;
};

}  // namespace lumeofs::fusefs

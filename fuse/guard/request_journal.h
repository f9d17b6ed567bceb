// SPDX-License-Identifier: Apache-2.0
// RequestJournal: the first bytes of each unanswered request, in memory that outlives the client.
// It stands in for FUSE_NOTIFY_RESEND before Linux 6.9 (U5).
//
// The kernel itself writes a slot during the read, and the slot is cleared after the reply. So a
// crash can leave a request that has ended, but never hide one that waits. Slot 0 is the header;
// any other is in use if its fuse_in_header has a length. The journal shares a file with the
// CrashLedger, whose version covers this layout too. thread-safe.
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

    // Requires: `memory` begins with kBytes of zeroes.
    explicit RequestJournal(SharedMemory memory) : memory_(std::move(memory)) {}
    // The requests that a dead client has left, oldest first, each cut to kSlotBytes.
    static Result<std::vector<Bytes>> read(View memory);

    // As read(2). Requires: `into` is larger than a slot.
    ssize_t receive(int device, MutableView into);
    void add(View request);  // one that a predecessor has received
    void answered(uint64_t unique);

private:
    uint8_t* take_slot();  // null: the journal is full
    void keep_if_awaited(uint8_t* slot, bool is_filled);
    void clear(uint8_t* slot);

    const SharedMemory memory_;
    std::mutex mutex_;  // guards the header and the members below
    std::vector<uint8_t*> free_;
    std::unordered_map<uint64_t, uint8_t*> by_unique_;
};

}  // namespace lumeofs::fusefs

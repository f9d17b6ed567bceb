// SPDX-License-Identifier: Apache-2.0
// PageBatch: the mapped pages of one file that must reach the cluster in one write, as a state
// machine. Flusher carries out next_step(). coherence/page_batches.h states the rule.
// The *base* is the chunk's present data, which fills the gaps between the pages.
// Pure; guarded by its inode.
#pragma once

#include <utility>

#include "client/base/types.h"
#include "client/inode/write_buffer.h"

namespace lumeofs::client {

// The state of the write-back, the lease and the pages on which a step depends.
struct BatchFacts {
    bool is_buffered = true;  // the buffer holds a batch
    bool is_due = true;
    bool can_await_sweep = true;
    bool has_pieces_in_flight = false;
    bool is_allocating = false;
    bool knows_chunk = true;
    DataRange gapped = {};  // the batch's range; empty if it has no gaps
};

enum class BatchStep : uint8_t {
    none,  // there is no batch, so pieces may be sent separately
    wait,
    sweep,  // the kernel must write its remaining pages back
    allocate,
    read_base,
    send,
    fail,
};

class PageBatch {
public:
    using Piece = WriteBuffer::Piece;

    BatchStep next_step(const BatchFacts& facts) const {
        using enum BatchStep;
        if (is_reading_) return wait;
        if (!facts.is_buffered) return none;
        if (!facts.is_due) return wait;
        if (needs_sweep_ && facts.can_await_sweep) return sweep;
        if (facts.has_pieces_in_flight) return wait;
        const DataRange range = facts.gapped;
        if (range.length == 0 || (base_.offset <= range.offset && base_.end() >= range.end()))
            return send;
        if (facts.is_allocating) return wait;
        if (facts.knows_chunk) return read_base;
        // Unlike a query, an allocation never waits for a recall [29].
        return allocations_ < kAllocationsMax ? allocate : fail;
    }

    // --- events
    void page_buffered(uint64_t change, bool may_have_more) {
        last_page_ = change;
        needs_sweep_ = may_have_more;
    }
    bool pages_complete() { return std::exchange(needs_sweep_, false); }  // false: no news
    void allocation_sent() { ++allocations_; }
    void base_requested(uint64_t serial) {
        is_reading_ = true;
        base_ = {};
        base_serial_ = serial;
    }
    void base_answered(Piece base) {
        is_reading_ = false;
        base_ = std::move(base);
    }
    void base_outdated() { base_ = {}; }
    Piece take_base() {  // the batch is being sent
        allocations_ = 0;
        return std::exchange(base_, {});
    }
    void write_failed() {
        if (failure_ == Failure::none) failure_ = Failure::pending;
    }
    bool take_failure() {  // true once: the file's handles must fail
        if (failure_ != Failure::pending) return false;
        failure_ = Failure::handled;
        return true;
    }

    // --- state
    uint64_t last_page() const { return last_page_; }  // the number of its change
    bool needs_sweep() const { return needs_sweep_; }
    uint64_t base_serial() const { return base_serial_; }  // Inode::serial when it was requested
    bool has_failed() const { return failure_ != Failure::none; }  // nothing more may be written

private:
    enum class Failure : uint8_t { none, pending, handled };
    static constexpr int kAllocationsMax = 8;

    uint64_t last_page_ = 0;
    bool needs_sweep_ = false;
    bool is_reading_ = false;
    Failure failure_ = Failure::none;
    int allocations_ = 0;
    Piece base_;
    uint64_t base_serial_ = 0;
};

}  // namespace lumeofs::client

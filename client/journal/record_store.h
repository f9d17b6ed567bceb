// SPDX-License-Identifier: Apache-2.0
// RecordStore: records of any size in memory that outlives the process, changed by transactions.
//
//   J1  After any crash, a reader finds the records of the last commit, or notices damage.
//
// The memory has a header, a table with one link for each block, and the blocks. A record is a
// chain of blocks, so one that stays for long keeps only its own memory. Its first block names the
// transactions that have added and erased it, and one store to the header commits a transaction.
// The header has the sum of the checksums of all records, so a missing one is damage too.
// CrashLedger::kVersion covers this layout. single-thread: the loop.
#pragma once

#include <functional>
#include <vector>

#include "common/base/bytes.h"

namespace lumeofs::client {

struct RecordMemory {
    MutableView bytes;  // zeroed, and aligned to 8 bytes
    // For sparse memory. `reserve` precedes the first use of a part, and may refuse it.
    std::function<bool(MutableView)> reserve = [](MutableView) { return true; };
    std::function<void(MutableView)> release = [](MutableView) {};
    std::function<void()> before_commit = [] {};
};

class RecordStore {
public:
    using Id = uint32_t;  // 0: none
    static constexpr Id kMissing = UINT32_MAX;
    static constexpr size_t kBlockBytes = 256;

    struct Contents {
        std::vector<Buffer> records;  // the intact ones, oldest first
        bool is_whole = false;
    };
    static Contents read(View memory);  // any bytes will do
    // Counts the deaths of processes that a bug has caused, for a successor to give up on.
    static uint32_t count_fault(MutableView memory, bool is_fault);

    // Requires: `memory` has room for the header.
    explicit RecordStore(RecordMemory memory);

    // A call outside a transaction is one of its own. Transactions may be nested.
    void begin() { ++depth_; }
    void commit();
    // The record is `first` and then `second`. Without room it is kMissing, and a reader finds the
    // store damaged until each such record has been erased.
    Id add(View first, View second = {});
    void erase(Id id);
    bool has_missing() const;
    void set_faults(uint32_t faults);

    static size_t space_for(size_t record_bytes);
    void trim();  // releases memory, if much is unused

private:
    struct Header;
    struct Layout {
        explicit Layout(size_t bytes);
        uint32_t blocks = 0;
        size_t links_at = 0, blocks_at = 0;
    };

    Header& header() const;
    uint32_t* links() const;
    MutableView blocks(uint32_t first, uint32_t count) const;
    bool make_free(size_t count);
    void free_chain(Id id);

    const RecordMemory memory_;
    const Layout layout_;
    std::vector<uint32_t> free_;      // the next one is last
    std::vector<uint32_t> released_;  // the first blocks of segments that have no memory
    std::vector<Id> erased_;          // by this transaction
    uint32_t depth_ = 0;
    bool has_changes_ = false;
    uint64_t last_serial_ = 0;
    uint64_t sum_ = 0;
};

}  // namespace lumeofs::client

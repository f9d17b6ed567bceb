// SPDX-License-Identifier: Apache-2.0
// LedgerLayout: the parts of the one file that a guard keeps for its client, in their order:
//
//   a RequestJournal           unless the kernel resends requests
//   the device gate            its second half has the sizes of the next two parts
//   the client's journal       sparse
//   the large requests         of the RequestJournal; sparse
//   the CrashLedger's records  they can grow
//
// CrashLedger::kVersion covers this layout. Version 3 has zeroes for both sizes.
#pragma once

#include <span>

#include "client/crash_ledger.h"
#include "client/journal/record_store.h"
#include "fuse/guard/shared_memory.h"
#include "fuse/kernel/device.h"

namespace lumeofs::fusefs {

class LedgerLayout {
public:
    using Record = client::CrashLedger::Record;

    static Result<SharedMemory> create_file(const InitFlags& flags, size_t journal_bytes);
    static Result<LedgerLayout> of(const SharedMemory& file, const InitFlags& flags);

    size_t gate_offset() const { return gate_; }
    size_t file_size(size_t records) const;
    MutableView journal(const SharedMemory& file) const;
    MutableView large_requests(const SharedMemory& file) const;
    std::span<Record> records(const SharedMemory& file) const;
    // The result owns `file`, a mapping that does not move.
    client::RecordMemory journal_memory(SharedMemory file) const;

private:
    struct Sizes {
        uint64_t journal = 0;
        uint64_t large_requests = 0;
    };

    size_t gate_ = 0;
    Sizes sizes_;
};

}  // namespace lumeofs::fusefs

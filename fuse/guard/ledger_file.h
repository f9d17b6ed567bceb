// SPDX-License-Identifier: Apache-2.0
// LedgerLayout: the parts of the one file that a guard keeps for its client. In their order, they
// are a RequestJournal, unless the kernel resends requests; the device gate; and the records of the
// CrashLedger, which can grow. CrashLedger::kVersion covers this layout.
#pragma once

#include <span>

#include "client/crash_ledger.h"
#include "fuse/guard/device_gate.h"
#include "fuse/guard/request_journal.h"
#include "fuse/kernel/device.h"

namespace lumeofs::fusefs {

class LedgerLayout {
public:
    using Record = client::CrashLedger::Record;

    explicit LedgerLayout(const InitFlags& flags)
        : gate_(flags.resends() ? 0 : RequestJournal::kBytes) {}

    size_t gate_offset() const { return gate_; }
    size_t file_size(size_t records) const {
        return gate_ + kDeviceGateBytes + records * sizeof(Record);
    }
    // Empty if the file is too short.
    std::span<Record> records(const SharedMemory& file) const {
        if (file.bytes().size() < file_size(1)) return {};
        const MutableView bytes = file.bytes().subspan(file_size(0));
        return {reinterpret_cast<Record*>(bytes.data()), bytes.size() / sizeof(Record)};
    }

private:
    size_t gate_;
};

}  // namespace lumeofs::fusefs

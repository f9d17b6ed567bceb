// SPDX-License-Identifier: Apache-2.0
#include "fuse/guard/ledger_file.h"

#include <cstring>
#include <memory>

#include "fuse/guard/device_gate.h"
#include "fuse/guard/request_journal.h"

namespace lumeofs::fusefs {
namespace {

constexpr size_t kSizesInGate = kDeviceGateBytes / 2;

size_t gate_for(const InitFlags& flags) { return flags.resends() ? 0 : RequestJournal::kBytes; }

}  // namespace

Result<SharedMemory> LedgerLayout::create_file(const InitFlags& flags, size_t journal_bytes) {
    LedgerLayout layout;
    layout.gate_ = gate_for(flags);
    layout.sizes_ = {journal_bytes,
                     flags.resends() || journal_bytes == 0 ? 0 : RequestJournal::kLargeBytes};
    const size_t size = layout.file_size(client::CrashLedger::kFirstRecords);
    LFS_ASSIGN(SharedMemory file, SharedMemory::create("lumeofs-ledger", size));
    std::memcpy(&file.bytes()[layout.gate_ + kSizesInGate], &layout.sizes_, sizeof(Sizes));
    return file;
}

Result<LedgerLayout> LedgerLayout::of(const SharedMemory& file, const InitFlags& flags) {
    const Status truncated(Errc::corrupt, "the crashed client's ledger is truncated");
    const size_t size = file.bytes().size();
    LedgerLayout layout;
    layout.gate_ = gate_for(flags);
    if (size < layout.file_size(1)) return truncated;
    std::memcpy(&layout.sizes_, &file.bytes()[layout.gate_ + kSizesInGate], sizeof(Sizes));
    if (layout.sizes_.journal > size || layout.sizes_.large_requests > size ||
        size < layout.file_size(1))
        return truncated;
    return layout;
}

size_t LedgerLayout::file_size(size_t records) const {
    return gate_ + kDeviceGateBytes + sizes_.journal + sizes_.large_requests +
           records * sizeof(Record);
}

MutableView LedgerLayout::journal(const SharedMemory& file) const {
    return file.bytes().subspan(gate_ + kDeviceGateBytes, sizes_.journal);
}

MutableView LedgerLayout::large_requests(const SharedMemory& file) const {
    return file.bytes().subspan(gate_ + kDeviceGateBytes + sizes_.journal, sizes_.large_requests);
}

std::span<LedgerLayout::Record> LedgerLayout::records(const SharedMemory& file) const {
    const MutableView bytes = file.bytes().subspan(file_size(0));
    return {reinterpret_cast<Record*>(bytes.data()), bytes.size() / sizeof(Record)};
}

// A commit passes the gate, so that a dying client does not change a journal that is being read.
client::RecordMemory LedgerLayout::journal_memory(SharedMemory file) const {
    const auto owned = std::make_shared<SharedMemory>(std::move(file));
    return {journal(*owned),
            [owned](MutableView part) { return owned->reserve(part); },
            [owned](MutableView part) { owned->release(part); },
            pass_device_gate};
}

}  // namespace lumeofs::fusefs

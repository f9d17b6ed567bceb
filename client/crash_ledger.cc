// SPDX-License-Identifier: Apache-2.0
#include "client/crash_ledger.h"

#include <sys/stat.h>

#include <algorithm>
#include <atomic>
#include <cstring>
#include <utility>

#include "client/mount.h"
#include "common/base/assert.h"
#include "common/base/log.h"
#include "common/base/planted_bug.h"

namespace lumeofs::client {
namespace {

// The meaning of Record::values for each kind. A metad's are its address.
enum HeaderField : size_t {
    kClusterHigh,
    kClusterLow,
    kGroup,
    kRoot,
    kAliveAt,
    kLastHandle,
    kFull
};
enum ViewField : size_t { kViewNumber, kViewOf, kViewInode, kViewVia };
enum HandleField : size_t { kHandleId, kHandleInode, kHandleFlags, kIsDir, kIsCached, kIsLost };
enum LockField : size_t { kLockInode, kLockHandle, kIsFlock };
enum ChangeField : size_t { kChangedInode, kOfData, kOfNames, kWasClosed };
enum PagesField : size_t { kPagedInode, kPagedVersion };
enum GenerationField : size_t { kGenerationInode, kNodeGeneration };

constexpr Nanos kChangesChecked = 100 * kMillisecond;
constexpr Nanos kSlowChecked = 500 * kMillisecond;
constexpr size_t kChangesCheckedAtSync = 64;  // with more, only the file's own are

// Only the compiler could reorder stores: the processor completes them when the process dies.
void keep_order() { std::atomic_signal_fence(std::memory_order_seq_cst); }

void read_handle(const CrashLedger::Record& record, wire::SavedClientT* state) {
    wire::SavedHandleT& saved = wire::append(state->handles);
    saved.id = record.values[kHandleId];
    saved.ino = record.values[kHandleInode];
    saved.flags = static_cast<uint32_t>(record.values[kHandleFlags]);
    saved.opener = record.pid;
    saved.directory = record.values[kIsDir] != 0;
    saved.cached = record.values[kIsCached] != 0;
    saved.lost = record.values[kIsLost] != 0;
}

void read_view(const CrashLedger::Record& record, wire::SavedClientT* state) {
    wire::SavedViewT& saved = wire::append(state->views);
    saved.number = record.values[kViewNumber];
    saved.view = record.values[kViewOf];
    saved.ino = record.values[kViewInode];
    saved.via = record.values[kViewVia];
    saved.lookups = 1;
}

void read_lock(const CrashLedger::Record& record, wire::SavedClientT* state) {
    wire::SavedLockT& saved = wire::append(state->locks);
    saved.ino = record.values[kLockInode];
    saved.handle = record.values[kLockHandle];
    saved.flock = record.values[kIsFlock] != 0;
    saved.pid = record.pid;
    saved.lost = true;
}

void read_page_versions(std::span<const CrashLedger::Record> records, wire::SavedClientT* state) {
    std::map<uint64_t, uint64_t> versions;
    std::set<uint64_t> stored;
    for (const CrashLedger::Record& record : records) {
        if (record.kind == CrashLedger::Kind::stores) stored.insert(record.values[kPagedInode]);
        if (record.kind == CrashLedger::Kind::pages)
            versions[record.values[kPagedInode]] = record.values[kPagedVersion];
    }
    for (const auto& handle : state->handles) {
        handle->has_stores = stored.contains(handle->ino);
        if (!versions.contains(handle->ino)) continue;
        handle->attr = std::make_unique<wire::AttrT>();
        handle->attr->ino = handle->ino;
        handle->attr->mode = S_IFREG;
        handle->attr->data_version = versions.at(handle->ino);
    }
}

// A file's writers learn of its loss through their handles. If one has closed it, the next open
// does.
void mark_lost_files(std::set<uint64_t> unwritten,
                     const std::set<uint64_t>& closed,
                     wire::SavedClientT* state) {
    std::set<uint64_t> lost = unwritten;
    for (const auto& lock : state->locks) lost.insert(lock->ino);
    for (const auto& handle : state->handles) {
        handle->lost |= lost.contains(handle->ino);
        if ((handle->flags & OpenMode::kAccess) != 0 && !closed.contains(handle->ino))
            unwritten.erase(handle->ino);
    }
    for (const uint64_t ino : unwritten) {
        wire::SavedDataLossT& loss = wire::append(state->losses->data);
        loss.ino = ino;
        loss.errc = static_cast<uint16_t>(Errc::io);
    }
}

}  // namespace

CrashLedger::CrashLedger(Loop& loop, Vfs& vfs, Grow grow, Nanos alive_at)
    : mount_(vfs.parts()),
      grow_(std::move(grow)),
      records_(grow_(kFirstRecords)),
      changes_timer_(loop),
      slow_timer_(loop) {
    LFS_ASSERT(!records_.empty());
    for (Slot slot = records_.size() - 1; slot > 0; --slot) free_.push_back(slot);
    const Hello& hello = mount_.meta_.hello();
    const InodeId root = mount_.names.root();
    records_[0] = {Kind::header,
                   0,
                   {hello.cluster_id_high,
                    hello.cluster_id_low,
                    mount_.meta_.group(),
                    root.value,
                    static_cast<uint64_t>(alive_at),
                    mount_.inodes_.last_handle()}};
    add_view(root);
    mount_.meta_.views.visit(
        [this](InodeId number, const Seen&, int64_t) { view_counted(number); });
    for (const auto& [id, file] : mount_.inodes_.handles()) {
        if ((file->flags & OpenMode::kInternal) == 0) opened(id);
    }
    for (const InodeId ino : mount_.locks.in_use()) locks_changed(ino);
    for (const auto& [ino, lock] : mount_.lost_locks.all()) locks_changed(ino);
    for (const auto& [ino, inode] : mount_.inodes_.all()) changed(ino, 0);
    for (const InodeId ino : mount_.inodes_.untold().inodes()) changed(ino, 0);
    note_metads();
    note_time_and_losses();
    slow_timer_.repeat(kSlowChecked, [this] {
        note_metads();
        note_time_and_losses();
        for (auto next = pages_.begin(); next != pages_.end();) note_pages((next++)->first);
        for (auto next = stores_.begin(); next != stores_.end();) note_pages((next++)->first);
    });
}

Result<wire::SavedClientT> CrashLedger::read(std::span<const Record> records) {
    if (records.empty() || records[0].kind != Kind::header || records[0].values[kFull] != 0)
        return Status(Errc::corrupt, "the crashed client's record of open files is incomplete");
    wire::SavedClientT state;
    const auto& header = records[0].values;
    state.cluster_id_high = header[kClusterHigh];
    state.cluster_id_low = header[kClusterLow];
    state.group = static_cast<uint32_t>(header[kGroup]);
    state.root = header[kRoot];
    state.alive_at_ns = static_cast<Nanos>(header[kAliveAt]);
    state.last_handle = header[kLastHandle];
    state.losses = std::make_unique<wire::SavedLossesT>();
    std::set<uint64_t> unwritten, closed;
    for (const Record& record : records) {
        if (record.kind == Kind::handle) read_handle(record, &state);
        if (record.kind == Kind::view) read_view(record, &state);
        if (record.kind == Kind::lock) read_lock(record, &state);
        if (record.kind == Kind::metad)
            state.metads.emplace_back(reinterpret_cast<const char*>(record.values.data()));
        if (record.kind != Kind::change) continue;
        state.losses->last_errc = static_cast<uint16_t>(Errc::io);
        if (record.values[kOfData] != 0) unwritten.insert(record.values[kChangedInode]);
        if (record.values[kWasClosed] != 0) closed.insert(record.values[kChangedInode]);
        if (record.values[kOfNames] == 0) continue;
        state.losses->touched.push_back(record.values[kChangedInode]);
        if (record.pid != 0) state.losses->threads.push_back(record.pid);
    }
    read_page_versions(records, &state);
    mark_lost_files(std::move(unwritten), closed, &state);
    return state;
}

void CrashLedger::read_generations(std::span<const Record> records, wire::SavedMountT* state) {
    for (const Record& record : records) {
        if (record.kind != Kind::generation) continue;
        wire::SavedGenerationT& saved = wire::append(state->generations);
        saved.ino = record.values[kGenerationInode];
        saved.generation = static_cast<uint32_t>(record.values[kNodeGeneration]);
    }
}

// --- records

CrashLedger::Slot CrashLedger::add(const Record& record) {
    if (free_.empty()) {
        const size_t before = records_.size();
        const std::span<Record> grown = grow_(2 * before);
        if (grown.empty()) {
            if (std::exchange(records_[0].values[kFull], 1) == 0)
                LFS_LOG(warn, "out of memory: this client cannot be restarted after a crash");
            return 0;
        }
        records_ = grown;
        for (Slot slot = records_.size() - 1; slot >= before; --slot) free_.push_back(slot);
    }
    const Slot slot = free_.back();
    free_.pop_back();
    records_[slot].pid = record.pid;
    records_[slot].values = record.values;
    keep_order();
    records_[slot].kind = record.kind;
    keep_order();
    return slot;
}

void CrashLedger::remove(Slot slot) {
    if (slot == 0) return;
    keep_order();
    records_[slot].kind = Kind::free;
    keep_order();
    free_.push_back(slot);
}

CrashLedger::Slot CrashLedger::add_view(InodeId number) {
    const std::optional<Seen> seen = mount_.meta_.views.find(number);
    if (!seen) return 0;
    return add({Kind::view, 0, {number.value, seen->view, seen->ino.value, seen->via.value}});
}

void CrashLedger::view_counted(InodeId number) {
    const bool is_in_kernel = mount_.meta_.views.lookups(number) > 0;
    if (is_in_kernel && !views_.contains(number)) views_[number] = add_view(number);
    if (is_in_kernel) return;
    if (const auto gone = views_.extract(number)) remove(gone.mapped());
}

void CrashLedger::note_generation(InodeId ino, uint32_t generation) {
    if (generation == 0) {
        if (const auto gone = generations_.extract(ino)) remove(gone.mapped());
    } else if (Slot& slot = generations_[ino]; slot == 0) {
        slot = add({Kind::generation, 0, {ino.value, generation}});
    } else {
        records_[slot].values[kNodeGeneration] = generation;
    }
}

// The source of the mount may name only servers that have been replaced since.
void CrashLedger::note_metads() {
    const std::string address = mount_.meta_.leader_address();
    Record record{Kind::metad};
    if (address.empty() || address.size() >= sizeof record.values) return;
    if (!metads_.insert(address).second) return;
    std::memcpy(record.values.data(), address.data(), address.size());
    add(record);
}

// --- handles and locks

void CrashLedger::opened(HandleId id) {
    const HandlePtr file = mount_.handle(id);
    if (!file) return;
    const bool is_lost = file->inode && file->inode->lost;
    records_[0].values[kLastHandle] = mount_.inodes_.last_handle();
    const Slot view = file->is_view() ? add_view(file->ino) : 0;
    handles_[id] = {
        add({Kind::handle,
             file->opener,
             {id, file->ino.value, file->flags, file->is_dir(), file->cached, is_lost}}),
        view};
    note_pages(file->ino);
}

void CrashLedger::closed(HandleId id) {
    const auto gone = handles_.extract(id);
    if (!gone) return;
    const Slot slot = gone.mapped().first;
    // A lock must not outlast its handle here: nothing would lift the fence of its process.
    if (slot != 0) locks_changed(InodeId{records_[slot].values[kHandleInode]});
    remove(slot);
    remove(gone.mapped().second);
}

void CrashLedger::locks_changed(InodeId ino) {
    std::map<std::tuple<HandleId, int32_t, bool>, Slot> now;
    if (planted_bug("client.ledger_forgets_locks")) return;
    for (const auto& [holder, count] : mount_.locks.held(ino).holders()) now[holder];
    for (const auto& [of, lock] : mount_.lost_locks.all()) {
        if (of == ino) now[{lock.handle, lock.pid, lock.flock}];
    }
    auto before = locks_.extract(ino);
    for (auto& [holder, slot] : now) {
        const auto [handle, pid, flock] = holder;
        const auto kept = before ? before.mapped().extract(holder) : decltype(now)::node_type();
        slot = kept ? kept.mapped() : add({Kind::lock, pid, {ino.value, handle, flock}});
    }
    if (before) {
        for (const auto& [holder, slot] : before.mapped()) remove(slot);
    }
    if (!now.empty()) locks_[ino] = std::move(now);
}

// Records the data version that the kernel's pages stem from. Stale pages keep their old one.
void CrashLedger::note_pages(InodeId ino) {
    const InodePtr inode = mount_.inodes_.find(ino);
    const bool may_map = inode && inode->opens.mappers > 0;
    if (!may_map || !inode->pages.has_stores) {
        if (const auto gone = stores_.extract(ino)) remove(gone.mapped());
    } else if (!stores_.contains(ino)) {
        stores_[ino] = add({Kind::stores, 0, {ino.value}});
    }
    const bool is_current = mount_.meta_.lease_valid() && !mount_.pages.any_stale();
    if (may_map && !is_current && pages_.contains(ino)) return;
    if (!may_map || inode->pages.lease == KernelPages::Lease::none) {
        if (const auto gone = pages_.extract(ino)) remove(gone.mapped());
        return;
    }
    if (!inode->held) return;
    const uint64_t version = inode->held->attr.data_version;
    Slot& slot = pages_[ino];
    if (slot == 0) slot = add({Kind::pages, 0, {ino.value, version}});
    if (slot != 0) records_[slot].values[kPagedVersion] = version;
}

// --- changes

CrashLedger::Exposure CrashLedger::exposure_of(InodeId ino) const {
    const InodePtr inode = mount_.inodes_.find(ino);
    const UntoldLosses& untold = mount_.inodes_.untold();
    Exposure exposure;
    exposure.data = (inode && inode->dirty()) || untold.has_data(ino);
    exposure.names = untold.has_change(ino) || mount_.known_names_.log().position_of(ino) != 0;
    exposure.closed =
        untold.has_data(ino) || (exposure.data && inode->unwritten.was_closed_early());
    if (exposure.data || !inode || inode->errors.count == 0) return exposure;
    exposure.data = std::ranges::any_of(mount_.inodes_.handles(), [&inode](const auto& entry) {
        const Handle& file = *entry.second;
        return file.inode == inode && file.errors_told != inode->errors.count;
    });
    return exposure;
}

void CrashLedger::changed(InodeId ino, int32_t thread) {
    const Exposure exposure = exposure_of(ino);
    if (!exposure.data && !exposure.names) return flushed(ino);
    if (planted_bug("client.ledger_forgets_changes")) return;
    note_time_and_losses();
    const auto [entry, is_new] = changes_.try_emplace({ino, thread});
    if (is_new) entry->second = add({Kind::change, thread, {ino.value}});
    if (entry->second == 0) return;
    records_[entry->second].values[kOfData] |= exposure.data ? 1 : 0;
    records_[entry->second].values[kOfNames] |= exposure.names ? 1 : 0;
    records_[entry->second].values[kWasClosed] |= exposure.closed ? 1 : 0;
    if (!changes_timer_.running()) changes_timer_.start(kChangesChecked, [this] { synced_all(); });
}

void CrashLedger::synced(InodeId ino) {
    changes_.size() <= kChangesCheckedAtSync ? synced_all() : flushed(ino);
}

void CrashLedger::flushed(InodeId ino) {
    note_time_and_losses();
    note_pages(ino);
    const Exposure exposure = exposure_of(ino);
    auto entry = changes_.lower_bound({ino, INT32_MIN});
    if (exposure.closed && entry != changes_.end() && entry->first.first == ino &&
        entry->second != 0)
        records_[entry->second].values[kWasClosed] = 1;
    if (exposure.data || exposure.names || mount_.salvage.pending() > 0) return;
    for (; entry != changes_.end() && entry->first.first == ino; entry = changes_.erase(entry))
        remove(entry->second);
}

void CrashLedger::synced_all() {
    note_time_and_losses();
    std::erase_if(changes_, [this](const auto& entry) {
        const Exposure exposure = exposure_of(entry.first.first);
        // Data that is still to be saved in a recovery directory belongs to no inode any more.
        if (exposure.data || exposure.names || mount_.salvage.pending() > 0) return false;
        note_pages(entry.first.first);
        remove(entry.second);
        return true;
    });
    if (!changes_.empty() && !changes_timer_.running())
        changes_timer_.start(kChangesChecked, [this] { synced_all(); });
}

// Before changes are forgotten: a file that was taken from this client is no longer dirty either.
void CrashLedger::note_time_and_losses() {
    // Up to this time, no other client has changed a file of which the kernel has pages.
    if (mount_.meta_.lease_valid() && !mount_.pages.any_stale())
        records_[0].values[kAliveAt] = static_cast<uint64_t>(mount_.meta_.cluster_now());
    const uint64_t losses = mount_.leases_.files_lost() + mount_.meta_.counts().sessions_lost;
    if (std::exchange(losses_seen_, losses) == losses) return;
    for (const auto& [id, slots] : handles_) {
        const HandlePtr file = mount_.handle(id);
        if (file && file->inode && file->inode->lost && slots.first != 0)
            records_[slots.first].values[kIsLost] = 1;
    }
}

}  // namespace lumeofs::client

// SPDX-License-Identifier: Apache-2.0
#include "client/crash_ledger.h"

#include <sys/stat.h>

#include <algorithm>
#include <atomic>
#include <cstring>
#include <utility>

#include "client/mount.h"
#include "client/saved_losses.h"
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
    kRefusals
};
// A bit of kRefusals. Release 0.4.0 also sets the next one, which means nothing to a reader.
constexpr uint64_t kIsFull = 1;
enum ViewField : size_t { kViewNumber, kViewOf, kViewInode, kViewVia };
// The high half of kHandleFlags has the user of its author plus one, or 0 if that is unknown.
enum HandleField : size_t {
    kHandleId,
    kHandleInode,
    kHandleFlags,
    kIsDir,
    kIsCached,
    kIsLost,
    kOpenerGroup
};
enum LockField : size_t { kLockInode, kLockHandle, kIsFlock, kIsLockLost };
// kLossState has the error, the flags and the kind, in fields of 16 bits from the lowest.
enum LossField : size_t { kLossInode, kLossHandle, kLossGroup, kLossUser, kLossState, kLossNumber };
enum PagesField : size_t { kPagedInode, kPagedVersion };
enum GenerationField : size_t { kGenerationInode, kNodeGeneration };
enum ReplaysField : size_t { kHasCursor, kLogGeneration, kLogAfter, kOwnSession, kReplayProcess };

constexpr Nanos kSlowChecked = 500 * kMillisecond;
constexpr Nanos kGuardLooks = 250 * kMillisecond;  // at the deadline of the pages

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
    saved.has_author = record.values[kHandleFlags] >> 32 != 0;
    saved.author_uid = static_cast<uint32_t>((record.values[kHandleFlags] >> 32) - 1);
    saved.author_group = record.values[kOpenerGroup];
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

void read_loss(const CrashLedger::Record& record, wire::SavedLossesT* saved) {
    const auto& values = record.values;
    const LossKey key{static_cast<LossKind>(values[kLossState] >> 32),
                      InodeId{values[kLossInode]},
                      values[kLossHandle],
                      record.pid,
                      {values[kLossGroup], static_cast<uint32_t>(values[kLossUser])}};
    const LossEntry entry{static_cast<uint8_t>(values[kLossState] >> 16),
                          static_cast<Errc>(static_cast<uint16_t>(values[kLossState])),
                          values[kLossNumber]};
    save_loss_record(key, entry, saved);
}

void read_replays(const CrashLedger::Record& record, wire::SavedMountT* state) {
    state->replays = std::make_unique<wire::SavedReplaysT>();
    state->replays->has_cursor = record.values[kHasCursor] != 0;
    state->replays->generation = static_cast<uint32_t>(record.values[kLogGeneration]);
    state->replays->after = record.values[kLogAfter];
    state->replays->session = record.values[kOwnSession];
    state->replays->process = static_cast<int32_t>(record.values[kReplayProcess]);
    state->replays->thread = record.pid;
}

// All handles of a file fail if it has lost a lock, data, or its creation while it was open.
void fail_handles(wire::SavedClientT* state) {
    std::set<uint64_t> lost;
    for (const auto& lock : state->locks) lost.insert(lock->ino);
    for (const auto& record : state->losses->records) {
        const auto kind = static_cast<LossKind>(record->kind);
        if (is_exposure(kind) && (kind != LossKind::names || record->handle != 0))
            lost.insert(record->ino);
    }
    for (const auto& handle : state->handles) handle->lost |= lost.contains(handle->ino);
}

}  // namespace

CrashLedger::CrashLedger(Loop& loop, Vfs& vfs, Grow grow, Nanos alive_at)
    : mount_(vfs.parts()),
      grow_(std::move(grow)),
      records_(grow_(kFirstRecords)),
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
    deadline_ = add({Kind::deadline});
    add_view(root);
    mount_.meta_.views.visit(
        [this](InodeId number, const Seen&, int64_t) { view_counted(number); });
    for (const auto& [id, file] : mount_.inodes_.handles()) {
        if ((file->flags & OpenMode::kInternal) == 0) opened(id);
    }
    for (const InodeId ino : mount_.locks.in_use()) locks_changed(ino);
    for (const auto& [ino, lock] : mount_.lost_locks.all()) locks_changed(ino);
    mount_.lost_locks.on_added = lifetime_.guard([this](InodeId ino) { locks_changed(ino); });
    mount_.losses().watch(lifetime_.guard(
        [this](const LossKey& key, const LossEntry* entry) { note_loss(key, entry); }));
    note_metads();
    note_time();
    slow_timer_.repeat(kSlowChecked, [this] {
        note_metads();
        note_time();
        for (auto next = pages_.begin(); next != pages_.end();) note_pages((next++)->first);
        for (auto next = stores_.begin(); next != stores_.end();) note_pages((next++)->first);
    });
}

Result<wire::SavedClientT> CrashLedger::read(std::span<const Record> records, bool has_journal) {
    if (records.empty() || records[0].kind != Kind::header ||
        (records[0].values[kRefusals] & kIsFull) != 0)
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
    for (const Record& record : records) {
        if (record.kind == Kind::handle) read_handle(record, &state);
        if (record.kind == Kind::view) read_view(record, &state);
        if (record.kind == Kind::lock && (!has_journal || record.values[kIsLockLost] != 0))
            read_lock(record, &state);
        if (record.kind == Kind::metad)
            state.metads.emplace_back(reinterpret_cast<const char*>(record.values.data()));
        if (record.kind == Kind::loss) read_loss(record, state.losses.get());
    }
    read_page_versions(records, &state);
    if (!has_journal) fail_handles(&state);
    return state;
}

void CrashLedger::read_generations(std::span<const Record> records, wire::SavedMountT* state) {
    for (const Record& record : records) {
        if (record.kind == Kind::replays) read_replays(record, state);
        if (record.kind != Kind::generation) continue;
        wire::SavedGenerationT& saved = wire::append(state->generations);
        saved.ino = record.values[kGenerationInode];
        saved.generation = static_cast<uint32_t>(record.values[kNodeGeneration]);
    }
}

Nanos CrashLedger::page_deadline(std::span<const Record> records) {
    const auto found = std::ranges::find(records, Kind::deadline, &Record::kind);
    return found == records.end() ? 0 : static_cast<Nanos>(found->values[0]);
}

std::vector<InodeId> CrashLedger::files_that_expire(std::span<const Record> records) {
    std::set<InodeId> files;
    for (const Record& record : records) {
        if (record.kind == Kind::handle && record.values[kIsDir] == 0 &&
            (record.values[kHandleFlags] & OpenMode::kExecute) == 0)
            files.emplace(record.values[kHandleInode]);
    }
    for (const Record& record : records) {
        if (record.kind == Kind::stores) files.erase(InodeId{record.values[kPagedInode]});
    }
    return {files.begin(), files.end()};
}

// --- records

CrashLedger::Slot CrashLedger::add(const Record& record) {
    if (free_.empty()) {
        const size_t before = records_.size();
        const std::span<Record> grown = grow_(2 * before);
        if (grown.empty()) {
            if ((records_[0].values[kRefusals] & kIsFull) == 0)
                LFS_LOG(warn, "out of memory: this client cannot be restarted after a crash");
            records_[0].values[kRefusals] |= kIsFull;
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

// A crash may tear the record. The thread is then outside any call, and a torn cursor gets a gap.
void CrashLedger::note_replays(const wire::SavedReplaysT& replays) {
    if (replays_ == 0) replays_ = add({Kind::replays});
    if (replays_ == 0) return;
    Record& record = records_[replays_];
    record.values[kLogAfter] = replays.after;
    record.values[kOwnSession] = replays.session;
    record.values[kReplayProcess] = static_cast<uint64_t>(replays.process);
    keep_order();
    record.values[kLogGeneration] = replays.generation;
    keep_order();
    record.values[kHasCursor] = replays.has_cursor ? 1 : 0;
    record.pid = replays.thread;
    keep_order();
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
    const bool is_lost = file->is_lost();
    records_[0].values[kLastHandle] = mount_.inodes_.last_handle();
    const Slot view = file->is_view() ? add_view(file->ino) : 0;
    const uint64_t user = file->author ? uint64_t{file->author->uid} + 1 : 0;
    handles_[id] = {add({Kind::handle,
                         file->opener,
                         {id,
                          file->ino.value,
                          file->flags | user << 32,
                          file->is_dir(),
                          file->cached,
                          is_lost,
                          file->author.value_or(Author()).group}}),
                    view};
    note_pages(file->ino);
}

void CrashLedger::add_flags(HandleId id, uint32_t flags) {
    const auto found = handles_.find(id);
    if (found != handles_.end() && found->second.first != 0)
        records_[found->second.first].values[kHandleFlags] |= flags;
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
    std::map<Holder, Slot> now;
    for (const auto& [holder, count] : mount_.locks.held(ino).holders())
        now[std::tuple_cat(holder, std::tuple(false))];
    for (const auto& [of, lock] : mount_.lost_locks.all()) {
        if (of == ino) now[{lock.handle, lock.pid, lock.flock, true}];
    }
    auto before = locks_.extract(ino);
    for (auto& [holder, slot] : now) {
        const auto [handle, pid, flock, is_lost] = holder;
        const auto kept = before ? before.mapped().extract(holder) : decltype(now)::node_type();
        slot = kept ? kept.mapped() : add({Kind::lock, pid, {ino.value, handle, flock, is_lost}});
    }
    if (before) {
        for (const auto& [holder, slot] : before.mapped()) remove(slot);
    }
    if (!now.empty()) locks_[ino] = std::move(now);
}

// Records the data version that the kernel's pages stem from. Stale pages keep their old one.
void CrashLedger::note_pages(InodeId ino) {
    const InodePtr inode = mount_.inodes_.find(ino);
    const bool may_map = inode && inode->opens.has_mappers();
    if (!may_map || !inode->pages.has_stores()) {
        if (const auto gone = stores_.extract(ino)) remove(gone.mapped());
    } else if (!stores_.contains(ino)) {
        stores_[ino] = add({Kind::stores, 0, {ino.value}});
    }
    const bool is_current = mount_.meta_.lease_valid() && !mount_.pages.any_stale();
    if (may_map && !is_current && pages_.contains(ino)) return;
    if (!may_map || !inode->pages.is_covered()) {
        if (const auto gone = pages_.extract(ino)) remove(gone.mapped());
        return;
    }
    const std::optional<uint64_t> version =
        inode->held ? inode->held->attr.data_version : inode->pages.unleased_version();
    if (!version) return;
    Slot& slot = pages_[ino];
    if (slot == 0) slot = add({Kind::pages, 0, {ino.value, *version}});
    if (slot != 0) records_[slot].values[kPagedVersion] = *version;
}

// --- losses

void CrashLedger::used(InodeId ino) {
    note_time();
    note_pages(ino);
}

// A record is replaced by a new one, because a crash could tear a change in place. If both remain,
// either is true.
void CrashLedger::note_loss(const LossKey& key, const LossEntry* entry) {
    // Each loss begins with this record, and its exposures end only afterwards.
    if (key.kind == LossKind::barrier_error) note_lost_handles();
    if (is_exposure(key.kind) && planted_bug("client.ledger_forgets_changes")) return;
    if (key.kind == LossKind::fence && planted_bug("client.ledger_forgets_fences")) return;
    const auto slot = losses_.try_emplace(key, 0).first;
    const Slot before = slot->second;
    if (entry) {
        const uint64_t state = uint64_t{static_cast<uint16_t>(entry->error)} |
                               uint64_t{entry->flags} << 16 |
                               uint64_t{static_cast<uint8_t>(key.kind)} << 32;
        slot->second = add(
            {Kind::loss,
             key.thread,
             {key.ino.value, key.handle, key.author.group, key.author.uid, state, entry->number}});
    } else {
        // The commit has changed the version that the kernel's pages stem from.
        if (key.kind == LossKind::data || key.kind == LossKind::appends) used(key.ino);
        losses_.erase(slot);
    }
    remove(before);
}

void CrashLedger::note_time() {
    const Nanos leased = mount_.meta_.lease_until() - kGuardLooks;
    records_[deadline_].values[0] =
        static_cast<uint64_t>(std::max(leased, mount_.loop_.now() + 2 * kSlowChecked));
    // Up to this time, no other client has changed a file of which the kernel has pages.
    if (mount_.meta_.lease_valid() && !mount_.pages.any_stale())
        records_[0].values[kAliveAt] = static_cast<uint64_t>(mount_.meta_.cluster_now());
    const uint64_t losses = mount_.leases_.files_lost() + mount_.meta_.counts().sessions_lost;
    if (std::exchange(losses_seen_, losses) != losses) note_lost_handles();
}

void CrashLedger::note_lost_handles() {
    for (const auto& [id, slots] : handles_) {
        const HandlePtr file = mount_.handle(id);
        if (file && file->is_lost() && slots.first != 0) records_[slots.first].values[kIsLost] = 1;
    }
}

}  // namespace lumeofs::client

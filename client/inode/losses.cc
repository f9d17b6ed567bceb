// SPDX-License-Identifier: Apache-2.0
#include "client/inode/losses.h"

#include <algorithm>
#include <utility>

#include "common/base/checksum.h"
#include "common/base/planted_bug.h"

namespace lumeofs::client {
namespace {

constexpr size_t kLossRecordsMax = size_t{256} * 1024;
constexpr size_t kInodesPerFence = 10;
// In a directory's exposure: the new file's own record decides on a fence. All files share this
// key, because each commit visits all records of its directory.
constexpr HandleId kHandleOfEntry = UINT64_MAX;
constexpr LossKind kExposures[] = {LossKind::names, LossKind::data, LossKind::appends};

using Record = std::pair<LossKey, LossEntry>;

std::vector<Record> copy_of(const LossTable::Range& range) { return {range.begin(), range.end()}; }

uint64_t serial_of(const Losses::Counts& counts) { return counts.of_data + counts.of_names; }

// A file's former name is a copy of its exposure, and so becomes a fence and ends like the others.
// The key has the directory in place of a handle, and a hash of the name in place of a thread.
LossKey with_name(LossKey key, const Location& name) {
    key.handle = ~name.parent.value;
    key.thread = static_cast<int32_t>(checksum(as_view(name.name)) | 1);
    return key;
}

bool is_former_name(const LossTable::Records::value_type& record) {
    return record.first.thread != 0;
}

bool is_lack_of_space(Errc error) { return error == Errc::nospc || error == Errc::dquot; }

bool stops(const LossEntry& fence, Losses::Act act) {
    switch (act) {
        case Losses::Act::create:
            return !is_lack_of_space(fence.error) || fence.has(LossEntry::kOfNames);
        case Losses::Act::remove:
            return !is_lack_of_space(fence.error) || planted_bug("client.full_volume_fenced");
        case Losses::Act::rename:
        case Losses::Act::read: break;
    }
    return true;
}

bool binds(OnLoss policy, const Author& fenced, const Author& caller) {
    if (policy == OnLoss::mount || planted_bug("client.fence_binds_all_users")) return true;
    if (fenced.group == 0 || caller.group == 0) return fenced.uid == caller.uid;
    return fenced.group == caller.group && (fenced.uid == caller.uid || fenced.uid == 0);
}

uint8_t flags_of(const Handle& file) { return file.may_map() ? 0 : LossEntry::kWriteOnly; }

bool has_name(const Handle& file) { return !file.inode->held || file.inode->held->attr.nlink > 0; }

// The loss of these changes will fence nobody while their handle is open. Handle 0 means all.
void stop_fencing(LossTable& exposed, LossKind kind, InodeId ino, HandleId handle = 0) {
    for (const auto& [key, entry] : exposed.of(kind, ino)) {
        if (handle == 0 || key.handle == handle) exposed.put(key, {.number = entry.number});
    }
}

Status dead_handle() { return {Errc::io, "the session was ended"}; }

Status fenced() {
    return {Errc::io, "earlier changes were lost; see `lumeofs sync --accept-loss`"};
}

Status marked_file(Errc error) {
    return {error, "the file has lost data; write it anew, or `touch` it"};
}

// The gateway and the mirror pass on the text alone, so it names the cause.
Status lost_earlier(Errc error) {
    return {error, Status(error, "earlier changes were lost").to_string()};
}

}  // namespace

// --- exposures

void Losses::logged(const Caller& caller, InodeId ino, uint64_t position) {
    if (caller.recovers) return;  // Salvage repeats its work
    exposed_.put({LossKind::names, ino, 0, caller.pid, caller.author}, {.number = position});
}

void Losses::logged_creation(const Caller& caller,
                             const Handle& file,
                             InodeId dir,
                             uint64_t position) {
    if (caller.recovers) return;
    if (dir) {
        const LossKey key{LossKind::names, dir, kHandleOfEntry, caller.pid, caller.author};
        const LossEntry* earlier = exposed_.find(key);
        exposed_.put(key, {.number = std::max(position, earlier ? earlier->number : 0)});
    }
    exposed_.put({LossKind::names, file.ino, file.id, caller.pid, caller.author},
                 {.flags = flags_of(file), .number = position});
}

// The author is the opener: that is the shell which goes on after a program has written.
void Losses::buffered(const Caller& caller, const Handle& file, LossKind kind) {
    if (caller.recovers) return;
    uint8_t flags = has_name(file) ? flags_of(file) : 0;
    if (file.may_output() && file.inode->unwritten.is_output()) flags |= LossEntry::kOutput;
    exposed_.put({kind, file.ino, file.id, 0, file.author.value_or(caller.author)},
                 {.flags = flags, .number = file.inode->last_change()});
}

void Losses::closed(const Handle& file) {
    for (const LossKind kind : kExposures) {
        for (const auto& [key, entry] : copy_of(exposed_.of(kind, file.ino))) {
            if (key.handle != file.id) continue;
            const LossKey unreportable{kind, key.ino, 0, key.thread, key.author};
            const LossEntry* earlier = exposed_.find(unreportable);
            const uint64_t number = std::max(entry.number, earlier ? earlier->number : 0);
            if (has_name(file) || kind == LossKind::names)
                exposed_.put(unreportable, {.number = number});
            exposed_.erase(key);
        }
    }
}

void Losses::released(const Handle& file) {
    if (file.writer) closed(file);
    lost_.erase({LossKind::sync_error, file.ino, file.id});
    lost_.erase({LossKind::write_error, file.ino, file.id});
}

void Losses::renamed(InodeId ino, const Location& from) {
    LossTable::Range exposures = exposed_.of(LossKind::data, ino);
    if (exposures.empty()) exposures = exposed_.of(LossKind::appends, ino);
    if (exposures.empty() || std::ranges::any_of(exposures, is_former_name)) return;
    const auto [key, entry] = *exposures.begin();
    if (key.handle == 0)
        exposed_.put(with_name(key, from),
                     {.flags = LossEntry::kWriteOnly, .number = entry.number});
}

void Losses::names_committed(InodeId ino, uint64_t position) {
    exposed_.erase_if(exposed_.of(LossKind::names, ino),
                      [=](const auto&, const auto& entry) { return entry.number <= position; });
}

void Losses::data_settled(InodeId ino, uint64_t change) {
    for (const LossKind kind : {LossKind::data, LossKind::appends}) {
        exposed_.erase_if(exposed_.of(kind, ino),
                          [=](const auto&, const auto& entry) { return entry.number <= change; });
    }
}

bool Losses::has_exposed_data(InodeId ino) const {
    return !exposed_.of(LossKind::data, ino).empty() ||
           !exposed_.of(LossKind::appends, ino).empty();
}

void Losses::data_renumbered(const Inode& inode) {
    for (const LossKind kind : {LossKind::data, LossKind::appends}) {
        for (const auto& [key, entry] : copy_of(exposed_.of(kind, inode.ino)))
            exposed_.put(key, {.flags = entry.flags, .number = inode.last_change()});
    }
}

void Losses::removed(InodeId ino) {
    discarded(ino, counts_);
    for (const LossKind kind : {LossKind::data, LossKind::appends}) {
        exposed_.erase_if(exposed_.of(kind, ino), [](const auto& key, const auto&) {
            return key.handle == 0 || key.thread != 0;
        });
        stop_fencing(exposed_, kind, ino);
    }
}

// --- losses

// The exposures stay until the rest of the file's changes is settled.
void Losses::lose_data(const Inode& inode, Errc error, HandleId mapped) {
    ++counts_.of_data;
    fail_barriers(error);
    // Others may have written the file since its lease ended. A commit of ours may be in doubt.
    const uint64_t foreign_version =
        inode.is_lost() ? inode.shown().data_version + (inode.unwritten.committing() ? 2 : 1) : 0;
    if (mapped != 0) {
        lose({LossKind::data, inode.ino, mapped}, 0, error, foreign_version);
    } else {
        for (const LossKind kind : {LossKind::data, LossKind::appends}) {
            for (const auto& [key, entry] : exposed_.of(kind, inode.ino))
                lose(key, entry.flags, error, foreign_version);
        }
        if (is_marked(inode.ino) && inode.unwritten.mark() == PendingMark::kept)
            put_mark(inode.ino, LossEntry::kKeepsPending, error, foreign_version);
    }
    if (inode.is_lost() || inode.opens.handles() == 0) return;
    for (const auto& [id, file] : handles_) {
        if (file->inode.get() != &inode) continue;
        const uint8_t flags = file->writer ? LossEntry::kOfWriter : 0;
        lost_.put({LossKind::sync_error, inode.ino, id}, {flags, error});
        lost_.put({LossKind::write_error, inode.ino, id}, {0, error});
    }
}

void Losses::lose_names(Errc error) {
    ++counts_.of_names;
    fail_barriers(Errc::io);
    exposed_.erase_if(exposed_.of(LossKind::names), [&](const auto& key, const auto& entry) {
        lose(key, entry.flags, is_lack_of_space(error) ? error : Errc::io, 0);
        return true;
    });
}

void Losses::inherit_exposures(const NumberOf& number_of) {
    std::set<InodeId> inodes;
    for (const auto& [key, entry] : LossTable::Records(exposed_.all())) {
        if (const std::optional<uint64_t> number = number_of(key.kind, key.ino)) {
            exposed_.put(key, {entry.flags, entry.error, *number});
            continue;
        }
        inodes.insert(key.ino);
        lose(key, entry.flags, Errc::io, 0);
        exposed_.erase(key);
    }
    counts_.lost_in_crash += inodes.size();
    if (!inodes.empty()) fail_barriers(Errc::io);
}

// A database must be able to recover, so a read-write handle that is still open fences nobody.
void Losses::lose(const LossKey& exposure, uint8_t flags, Errc error, uint64_t foreign_version) {
    const InodeId ino = exposure.ino;
    const bool of_names = exposure.kind == LossKind::names, is_closed = exposure.handle == 0;
    const uint8_t cause = of_names ? LossEntry::kOfNames : 0;
    const bool may_go_unnoticed = is_closed || (flags & LossEntry::kWriteOnly) != 0;
    const int32_t name = of_names ? 0 : exposure.thread;
    if (may_go_unnoticed)
        raise_fence({LossKind::fence, ino, exposure.handle, name, exposure.author}, cause, error);
    put_error({LossKind::sync_error, ino}, cause, of_names ? Errc::io : error);
    if (of_names && exposure.thread != 0)
        put_error({LossKind::sync_error, {}, 0, exposure.thread}, cause, Errc::io);
    if (of_names) return;
    if (is_closed) put_error({LossKind::open_error, ino}, 0, error);
    if (exposure.kind != LossKind::data) return;
    const uint8_t keeps_pending = may_go_unnoticed ? LossEntry::kKeepsPending : 0;
    put_mark(ino, keeps_pending | (flags & LossEntry::kOutput), error, foreign_version);
}

void Losses::put_mark(InodeId ino, uint8_t flags, Errc error, uint64_t foreign_version) {
    if (const LossEntry* earlier = mark_of(ino)) flags |= earlier->flags;
    lost_.put({LossKind::mark, ino}, {flags, error, foreign_version});
}

void Losses::raise_fence(const LossKey& key, uint8_t flags, Errc error) {
    if (policy_ == OnLoss::go_on || planted_bug("client.loss_fences_nobody")) return;
    LossEntry fence{flags, error, serial_of(counts_)};
    if (const LossEntry* earlier = lost_.find(key)) {
        if (earlier->has(LossEntry::kOfNames)) fence.flags |= LossEntry::kOfNames;
        if (!is_lack_of_space(earlier->error)) fence.error = earlier->error;
    }
    lost_.put(key, fence);
}

// Marks and fences end by themselves. Errors that nobody asks for give way to newer ones.
void Losses::put_error(const LossKey& key, uint8_t flags, Errc error) {
    if (lost_.all().size() >= kLossRecordsMax) {
        const LossTable::Range errors = lost_.of(key.kind);
        const auto old =
            std::ranges::find_if(errors, [](const auto& one) { return one.first.handle == 0; });
        if (old != errors.end()) lost_.erase(old->first);
    }
    const LossEntry* earlier = lost_.find(key);
    lost_.put(key, {earlier && earlier->flags != 0 ? earlier->flags : flags, error});
}

void Losses::fail_barriers(Errc error) {
    lost_.put({LossKind::barrier_error}, {0, error});
    lost_.erase_if(lost_.of(LossKind::barrier_told), [](const auto&, const auto&) { return true; });
}

// --- the rule

// There is a record for each inode, and one user's large loss must not slow all others down.
const Losses::Fences& Losses::distinct_fences() {
    if (std::exchange(distinct_at_, lost_.changes()) == lost_.changes()) return distinct_;
    distinct_.clear();
    for (const auto& [key, fence] : lost_.of(LossKind::fence)) {
        for (const Act act : {Act::create, Act::remove, Act::rename}) {
            if (stops(fence, act)) distinct_.emplace(key.author, act);
        }
    }
    return distinct_;
}

bool Losses::is_fenced_for(const Caller& caller, InodeId ino) const {
    return std::ranges::any_of(lost_.of(LossKind::fence, ino), [&](const auto& fence) {
        return !fence.second.has(LossEntry::kOfNames) &&
               binds(policy_, fence.first.author, caller.author);
    });
}

bool Losses::is_fenced_only_for(const Caller& caller, InodeId ino) const {
    return std::ranges::none_of(lost_.of(LossKind::fence), [&](const auto& fence) {
        return (fence.first.ino != ino || fence.second.has(LossEntry::kOfNames)) &&
               binds(policy_, fence.first.author, caller.author);
    });
}

InodeId Losses::renamed_from(const Caller& caller, const Location& name) const {
    const LossKey wanted = with_name({}, name);
    for (const auto& [key, fence] : lost_.of(LossKind::fence)) {
        if (key.handle == wanted.handle && key.thread == wanted.thread &&
            binds(policy_, key.author, caller.author))
            return key.ino;
    }
    return {};
}

InodeId Losses::former_directory(const Caller& caller) const {
    for (const auto& fence : lost_.of(LossKind::fence)) {
        if (is_former_name(fence) && binds(policy_, fence.first.author, caller.author))
            return InodeId{~fence.first.handle};
    }
    return {};
}

Status Losses::admit(const Caller& caller, Act act, InodeId subject, InodeId redone) {
    if (caller.recovers || lost_.all().empty()) return {};
    const LossEntry* mark = mark_of(subject);
    if (mark && act == Act::read && mark->has(LossEntry::kOutput)) return marked_file(Errc::io);
    if (mark && act == Act::rename && !planted_bug("client.marked_file_renamed")) {
        ++counts_.late_errors;
        return marked_file(mark->error);
    }
    const bool is_own = is_fenced_for(caller, subject);
    if (act == Act::read) return is_own ? fenced() : Status();
    if ((act == Act::remove && is_own) || (redone && is_fenced_only_for(caller, redone))) return {};
    for (const auto& [author, stopped] : distinct_fences()) {
        if (stopped != act || !binds(policy_, author, caller.author)) continue;
        ++counts_.late_errors;
        return fenced();
    }
    return {};
}

Status Losses::check_names_since(const Counts& before) const {
    if (counts_.of_names == before.of_names) return {};
    return {Errc::io, "earlier directory changes were lost"};
}

Status Losses::check_data_since(const Counts& before) const {
    if (counts_.of_data == before.of_data) return {};
    return {Errc::io, "the write-back of an earlier file has failed"};
}

// --- errors

Status Losses::take(const LossKey& key) {
    const LossEntry* entry = lost_.find(key);
    if (!entry) return {};
    const Errc error = entry->error;
    lost_.erase(key);
    if (key.handle == 0) ++counts_.late_errors;
    return lost_earlier(error);
}

Status Losses::tell_open(InodeId ino) { return take({LossKind::open_error, ino}); }

// The kernel cuts a large write(2) in parts, and turns the error of a later one into a short write.
// So an error that ends a fence is given to the next write too.
Status Losses::tell_write(const Handle& file) {
    const LossKey key{LossKind::write_error, file.ino, file.id};
    const LossEntry* entry = lost_.find(key);
    if (!entry && !file.is_lost()) return {};
    Status status = file.is_lost() ? dead_handle() : lost_earlier(entry->error);
    // Further pieces of the same data may still fail.
    for (const LossKind kind : kExposures) stop_fencing(exposed_, kind, file.ino, file.id);
    if (!file.is_lost()) keep_readable(file.ino);
    if (!end_fences(file)) lost_.erase(key);
    return status;
}

// Its program has been told, or has written bytes that it may sync. The mark of a lost file waits
// for neither, so its handles do not call this.
void Losses::keep_readable(InodeId ino) {
    const LossEntry* mark = mark_of(ino);
    if (!mark || !mark->has(LossEntry::kOutput)) return;
    const auto flags = static_cast<uint8_t>(mark->flags & ~LossEntry::kOutput);
    lost_.put({LossKind::mark, ino}, {flags, mark->error, mark->number});
}

bool Losses::end_fences(const Handle& file) {
    const uint64_t before = lost_.changes();
    lost_.erase_if(lost_.of(LossKind::fence, file.ino),
                   [&](const auto& key, const auto&) { return key.handle == file.id; });
    return lost_.changes() != before;
}

Status Losses::check_handle(const Handle& file) const {
    if (file.inode->is_lost()) return dead_handle();
    const LossEntry* entry = lost_.find({LossKind::sync_error, file.ino, file.id});
    return entry ? lost_earlier(entry->error) : Status();
}

Status Losses::tell_fsync(const Handle& file) {
    Status status = check_handle(file);
    if (status.is_ok()) return status;
    lost_.erase({LossKind::sync_error, file.ino, file.id});
    lost_.erase({LossKind::write_error, file.ino, file.id});
    if (!file.is_lost()) keep_readable(file.ino);
    end_fences(file);
    return status;
}

Status Losses::tell_fsync(const Caller& caller, InodeId ino) {
    const Status of_inode = take({LossKind::sync_error, ino});
    const Status of_thread = take({LossKind::sync_error, {}, 0, caller.pid});
    return of_thread.is_ok() ? of_inode : of_thread;
}

Status Losses::tell_barrier(const Caller& caller) {
    const LossEntry* last = lost_.find({LossKind::barrier_error});
    const LossKey told{.kind = LossKind::barrier_told, .author = {0, caller.author.uid}};
    if (last && !lost_.find(told)) {
        lost_.put(told, {});
        return lost_earlier(last->error);
    }
    // A lack of space comes last: `lumeofs rm -r` goes on after it, so it must hide no other loss.
    for (const Act act : {Act::remove, Act::rename}) {
        for (const auto& [key, fence] : lost_.of(LossKind::fence)) {
            if (binds(policy_, key.author, caller.author) && stops(fence, act))
                return lost_earlier(fence.error);
        }
    }
    return {};
}

Status Losses::check_unmount() const {
    const bool is_known = !lost_.of(LossKind::barrier_told).empty();
    for (const auto& [key, entry] : lost_.all()) {
        const bool is_unheard = key.kind == LossKind::open_error ||
                                (key.kind == LossKind::sync_error && key.ino &&
                                 entry.has(LossEntry::kOfNames | LossEntry::kOfWriter));
        if (key.kind == LossKind::fence || (is_unheard && !is_known))
            return lost_earlier(entry.error);
    }
    return {};
}

// --- marks

// A database that goes on writing must still learn of the lost blocks from its next fsync.
void Losses::rewritten(InodeId ino, bool wholly) {
    if (lost_.all().empty()) return;
    wholly || !has_unaware_writer(ino) ? forget_mark(ino) : keep_readable(ino);
    if (!wholly) return;
    lost_.erase({LossKind::open_error, ino});
    forget_sync_error(ino);
}

void Losses::forget_sync_error(InodeId ino) {
    const LossEntry* error = lost_.find({LossKind::sync_error, ino});
    if (error && !error->has(LossEntry::kOfNames)) lost_.erase({LossKind::sync_error, ino});
}

bool Losses::has_unaware_writer(InodeId ino) const {
    return std::ranges::any_of(lost_.of(LossKind::sync_error, ino), [](const auto& record) {
        return record.second.has(LossEntry::kOfWriter);
    });
}

bool Losses::was_open_at_loss(InodeId ino) const {
    const LossEntry* mark = mark_of(ino);
    return mark && !mark->has(LossEntry::kKeepsPending);
}

void Losses::bind_mark(InodeId ino, uint64_t foreign_version) {
    if (const LossEntry* mark = mark_of(ino)) put_mark(ino, 0, mark->error, foreign_version);
}

// --- fences

// A loss during the call is one that its caller cannot have known of.
void Losses::discarded(InodeId ino, const Counts& began) {
    if (planted_bug("client.fence_outlives_file")) return;
    lost_.erase_if(lost_.of(LossKind::fence, ino), [&](const auto&, const auto& fence) {
        return !fence.has(LossEntry::kOfNames) && fence.number <= serial_of(began);
    });
}

// Nobody has removed a file whose creation was lost.
void Losses::found_missing(InodeId ino) {
    const LossEntry* error = lost_.find({LossKind::sync_error, ino});
    if (!error || !error->has(LossEntry::kOfNames)) removed(ino);
}

std::vector<FenceStatus> Losses::fences() const {
    std::map<Author, FenceStatus> by_author;
    for (const auto& [key, fence] : lost_.of(LossKind::fence)) {
        FenceStatus& status = by_author[key.author];
        status.author = key.author;
        status.binds_all = policy_ == OnLoss::mount;
        status.has_lost_names |= fence.has(LossEntry::kOfNames);
        status.stops_creation |= stops(fence, Act::create);
        status.stops_removal |= stops(fence, Act::remove);
        if (!status.inodes.empty() && status.inodes.back() == key.ino) continue;
        if (++status.count <= kInodesPerFence) status.inodes.push_back(key.ino);
    }
    std::vector<FenceStatus> all;
    all.reserve(by_author.size());
    for (auto& [author, status] : by_author) all.push_back(std::move(status));
    return all;
}

void Losses::accept(uint32_t uid) {
    lost_.erase_if(lost_.of(LossKind::fence), [uid](const auto& key, const auto&) {
        return uid == 0 || key.author.uid == uid;
    });
    if (lost_.find({LossKind::barrier_error}))
        lost_.put({.kind = LossKind::barrier_told, .author = {0, uid}}, {});
}

// Another program may get the number.
void Losses::forget_threads(const std::function<bool(int32_t)>& has_ended) {
    if (!has_ended) return;
    const auto is_over = [&](const LossKey& key, const LossEntry&) {
        return !is_unidentified(key.thread) && has_ended(key.thread);
    };
    lost_.erase_if(lost_.of(LossKind::sync_error, {}), is_over);
}

// --- a successor

void Losses::watch(const LossTable::Watcher& watcher) {
    lost_.watch(watcher);
    exposed_.watch(watcher);
}

void Losses::visit(const LossTable::Watcher& visitor) const {
    for (const LossTable* table : {&lost_, &exposed_}) {
        for (const auto& [key, entry] : table->all()) visitor(key, &entry);
    }
}

void Losses::restore(const LossKey& key, LossEntry entry) {
    if (key.kind == LossKind::fence && policy_ == OnLoss::go_on) return;
    if (key.kind == LossKind::fence && entry.has(LossEntry::kReported))
        return lost_.put({LossKind::write_error, key.ino, key.handle}, {0, entry.error});
    if (key.kind == LossKind::fence) entry.number = 0;
    (is_exposure(key.kind) ? exposed_ : lost_).put(key, entry);
}

}  // namespace lumeofs::client

// SPDX-License-Identifier: Apache-2.0
#include "client/journal/journal.h"

#include <algorithm>
#include <utility>

#include "client/journal/journaled_file.h"
#include "client/mount.h"
#include "client/saved_locks.h"
#include "common/base/log.h"
#include "common/base/planted_bug.h"
#include "common/wire/codec.h"
#include "common/wire/footprint.h"

namespace lumeofs::client {
namespace {

// Dirty data may borrow three times its limit, and twice that limit may await its commit.
constexpr uint64_t kLimitsOfWrites = 6;
constexpr size_t kRoomForOtherRecords = size_t{256} << 20;
constexpr size_t kRoomForLostFiles = kRoomForOtherRecords / 2;
constexpr Nanos kUpkeepEvery = 500 * kMillisecond;
constexpr Nanos kUnusedMemoryKept = kMinute;  // its first use costs five times a later one
constexpr Nanos kFaultsCountFor = 30 * kSecond;
// More than a client uses of any counter between two records of its session.
constexpr uint64_t kCountersSkipped = uint64_t{1} << 40;

wire::JournalRecordT record_of(wire::JournalKind kind, InodeId ino = {}) {
    wire::JournalRecordT record;
    record.kind = kind;
    record.ino = ino.value;
    return record;
}

Effect effect_of(const wire::MutationOpUnion& op) {
    return op.AsSetAttr() ? Effect::attributes : Effect::names;
}

}  // namespace

size_t Journal::memory_for(uint64_t dirty_limit) {
    return (kLimitsOfWrites + 1) * dirty_limit + kRoomForOtherRecords;
}

Journal& Journal::install(Mount& mount, RecordMemory memory) {
    std::unique_ptr<Journal> owned(new Journal(mount, std::move(memory)));
    Journal& journal = *owned;
    mount.meta_.set_recorder(std::move(owned));
    journal.session_changed();
    return journal;
}

Journal::Journal(Mount& mount, RecordMemory memory)
    : mount_(mount), store_(std::move(memory)), timer_(mount.loop_) {
    timer_.repeat(kUpkeepEvery, [this] { tick(); });
}

Journal::Id Journal::add(const wire::JournalRecordT& record, View data) {
    const Id id = store_.add(wire::encode_journal_record(record, builder_), data);
    if (id == RecordStore::kMissing && std::exchange(was_whole_, false)) {
        LFS_LOG(warn, "the journal is out of memory: changes wait for their commits");
        mount_.loop_.post([this] { add_missing_records(); });
    }
    return id;
}

void Journal::replace(Id* id, const wire::JournalRecordT& record, View data) {
    const Transaction both(*this);
    store_.erase(std::exchange(*id, add(record, data)));
}

// Those of changes end with their commits, and the others are written again.
void Journal::add_missing_records() {
    mount_.flusher_.flush_each(Inodes::Table(mount_.inodes_.all()), [] {});
    if (session_ == RecordStore::kMissing) session_changed();
    std::vector<InodePtr> files;
    for (auto& [ino, file] : files_) {
        if (file.id != RecordStore::kMissing) continue;
        file.state = {};
        files.push_back(file.inode);
    }
    for (const auto& [ino, output] : outputs_) {
        if (output.id == RecordStore::kMissing) files.push_back(output.inode);
    }
    for (const InodePtr& inode : files) file_changed(inode);
    for (const auto& [ino, records] : locks_) {
        if (std::ranges::count(records, RecordStore::kMissing) > 0) record_locks(ino);
    }
}

void Journal::tick() {
    const Nanos now = mount_.loop_.now();
    if (now - written_at_ > kUnusedMemoryKept) store_.trim();
    if (replay_ && replay_->is_running()) faults_end_at_ = now + kFaultsCountFor;
    if (now > faults_end_at_) store_.set_faults(0);
    if (mount_.salvage.pending() == 0) forget_saved_files();
    if (store_.has_missing()) {
        add_missing_records();
    } else if (!std::exchange(was_whole_, true)) {
        LFS_LOG(info, "the journal is whole again");
    }
    if (locks_.empty()) return;
    const std::set<InodeId> locked = mount_.locks.held_in_outage();
    const Transaction all(*this);
    std::erase_if(locks_, [&](const auto& file) {
        if (locked.contains(file.first)) return false;
        for (const Id id : file.second) store_.erase(id);
        return true;
    });
}

// --- a successor

void Journal::inherit(JournalContents contents, wire::SavedClientT* state) {
    wire::SavedSessionT& session = *(state->session = std::move(contents.session));
    session.slots.resize(kSlotsPerSession);
    for (uint64_t& sequence : session.slots) sequence += kCountersSkipped;
    session.attach_number += kCountersSkipped;
    session.lock_serial += kCountersSkipped;
    session.write_number += kCountersSkipped;
    session.has_crashed = true;
    for (const JournalContents::Mutation& sent : contents.sent)
        inherited_.insert(sent.record.request);
    for (const wire::JournalRecordT& record : contents.outcomes) {
        inherited_.insert(record.request);
        record_outcome(record.request,
                       static_cast<Effect>(record.effect),
                       {InodeId{record.ino}, record.existed});
    }
    inherited_.erase(0);
    replay_ = std::make_unique<Replay>(mount_, *this);
    predecessor_ = std::move(contents);
}

void Journal::replace(JournalContents contents) {
    knows_all_requests_ = false;
    for (auto& [ino, file] : std::exchange(contents.files, {}))
        contents.set_aside.push_back(std::move(file));
    predecessor_ = std::move(contents);
}

void Journal::restore() {
    if (!predecessor_) return session_changed();
    // Records that may have caused the faults are not passed on.
    const bool is_trusted = predecessor_->faults < JournalContents::kFaultsMax;
    store_.set_faults(is_trusted ? predecessor_->faults : 0);
    faults_end_at_ = mount_.loop_.now() + kFaultsCountFor;
    for (const JournalContents::File& saved : predecessor_->set_aside) {
        if (is_trusted) set_aside(saved);
    }
    replay_ ? replay_->restore(*predecessor_) : Replay::salvage(mount_, *predecessor_);
    predecessor_.reset();
    session_changed();
}

void Journal::start_replay() { mount_.meta_.start_attaching(); }

void Journal::end_inheritance(const std::set<RequestId>& unanswered) {
    for (const RequestId request : std::set(inherited_)) {
        if (!unanswered.contains(request)) request_answered(request);
    }
    if (!std::exchange(knows_all_requests_, true)) session_changed();
}

void Journal::lose_outcomes() {
    has_lost_outcomes_ = !inherited_.empty();
    session_changed();
}

// --- the session and its mutations

void Journal::session_changed() {
    if (!mount_.meta_.can_be_continued() || !knows_all_requests_ || has_lost_outcomes_)
        return store_.erase(std::exchange(session_, 0));
    wire::SavedClientT state;
    mount_.meta_.save(&state);
    wire::JournalRecordT record = record_of(wire::JournalKind::session);
    record.session = std::move(state.session);
    record.session->lock_serial = mount_.locks.last_serial();
    record.session->write_number = mount_.chunks_.last_write_number();
    replace(&session_, record);
}

uint64_t Journal::covered_by(const wire::MutationOpUnion& op) const {
    if (!op.AsCommitWrite() && !op.AsWriteInline()) return 0;
    const auto file = files_.find(wire::footprint_of(op).write_lease);
    return file == files_.end() ? 0 : file->second.covered;
}

void Journal::mutation_sent(const wire::MutationT& mutation, View encoded, RequestId request) {
    wire::JournalRecordT record = record_of(wire::JournalKind::sent);
    record.request = request;
    record.change = covered_by(mutation.op);
    if (mutation.batch) record.position = mount_.known_names_.log().first_position();
    record_mutation(record, mutation.slot, encoded);
}

void Journal::record_mutation(const wire::JournalRecordT& record, uint32_t slot, View encoded) {
    replace(&slots_.at(slot), record, encoded);
}

void Journal::mutation_succeeded(const wire::MutationT& mutation,
                                 const wire::MetaReplyT& reply,
                                 RequestId request) {
    // The predecessor has answered it.
    if (replay_ && replay_->is_running() && !is_inherited(request)) return;
    // A file without a name ends with the next Attach, so its creation can simply run again.
    const wire::MakeT* make = mutation.op.AsMake();
    if (make && make->nameless) return;
    const bool has_attributes = reply.attr && (make || mutation.op.AsLink());
    record_outcome(request,
                   effect_of(mutation.op),
                   {InodeId{has_attributes ? reply.attr->ino : 0}, reply.existed});
}

// --- the name log

void Journal::entry_changed(uint64_t position) {
    const NameLog& log = mount_.known_names_.log();
    const NameLog::Entry& entry = log.entries()[position - log.first_position()];
    const wire::MutationOpUnion& op = entry.op.op;
    const auto [journaled, is_new] = entries_.try_emplace(position, Entry{0, covered_by(op)});
    wire::JournalRecordT record = record_of(wire::JournalKind::logged);
    record.position = position;
    record.change = journaled->second.covered;
    record.thread = entry.thread;
    record.is_write_back = bool(entry.done);
    record.is_applied = entry.answered && (!entry.outcome || entry.outcome->status.is_ok());
    wire::MutationT mutation;
    wire::BatchT& batch = *(mutation.batch = std::make_unique<wire::BatchT>());
    batch.ops.push_back(std::make_unique<wire::LoggedOpT>(entry.op));
    log.describe_for_replay(entry, &batch);
    for (const auto& [ino, effect] : entry.touched) {
        if (mount_.directories_.is_leased(ino)) record.directories.push_back(ino.value);
    }
    const Transaction both(*this);
    replace(&journaled->second.id, record, wire::encode<wire::Mutation>(mutation));
    if (!is_new) return;
    const uint64_t ino = op.AsMake() ? entry.op.ino : op.AsLink() ? entry.op.subject : 0;
    record_outcome(entry.request, effect_of(op), {InodeId{ino}});
}

void Journal::entries_ended(uint64_t last) {
    const Transaction all(*this);
    while (!entries_.empty() && entries_.begin()->first <= last)
        store_.erase(entries_.extract(entries_.begin()).mapped().id);
}

// --- files

Journal::FileState Journal::FileState::of(const Inode& inode) {
    const Unwritten& changes = inode.unwritten;
    return {journaled_lease(inode.lease),
            inode.lease.span(),
            inode.lease.first_byte(),
            inode.held->attr.version,
            changes.last_change(),
            changes.committed(),
            changes.mark(),
            inode.lease.shared(),
            changes.was_closed_early(),
            inode.held->gathered,
            inode.held->requested};
}

// A lost file may have been replaced by another object.
Journal::JournaledFile* Journal::find(const Inode& inode) {
    const auto found = files_.find(inode.ino);
    return found == files_.end() || found->second.inode.get() != &inode ? nullptr : &found->second;
}

// An output outlasts its write lease, for as long as nobody else writes the file.
void Journal::record_output(const File& inode, bool is_leased) {
    const auto known = outputs_.find(inode->ino);
    const bool is_known = known != outputs_.end() && known->second.inode == inode;
    if (!inode->unwritten.is_output() || inode->opens.handles() == 0 || inode->is_lost()) {
        if (is_known) store_.erase(outputs_.extract(known).mapped().id);
        return;
    }
    const uint64_t version = is_leased ? 0 : inode->known_data_version();
    Output& output = outputs_[inode->ino];
    if (is_known && output.data_version == version && output.id != RecordStore::kMissing) return;
    output.inode = inode;
    wire::JournalRecordT record = record_of(wire::JournalKind::output, inode->ino);
    record.data_version = output.data_version = version;
    replace(&output.id, record);
}

// A successor takes an exposure without a record for a loss, so the record stays until it ends.
void Journal::file_changed(const File& inode) {
    const bool is_leased = (inode->lease.writes() || inode->lease.forgotten()) && inode->held;
    if (!is_leased || inode->is_lost()) {
        record_output(inode, false);
        JournaledFile* file = find(*inode);
        if (!file || (!inode->is_lost() && mount_.losses().has_exposed_data(inode->ino))) return;
        const Transaction all(*this);
        if (inode->is_lost()) set_aside(*file);
        drop_writes(*file, UINT64_MAX);
        store_.erase(file->id);
        files_.erase(InodeId(inode->ino));
        return;
    }
    JournaledFile& file = files_[inode->ino];
    const FileState state = FileState::of(*inode);
    if (file.inode == inode && state == file.state) return record_output(inode, true);
    const Transaction all(*this);
    record_output(inode, true);
    if (std::exchange(file.inode, inode) != inode) drop_writes(file, UINT64_MAX);
    file.state = state;
    wire::JournalRecordT record = record_of(wire::JournalKind::file, inode->ino);
    record.file = std::make_unique<wire::JournalFileT>(describe_file(*inode));
    replace(&file.id, record);
}

void Journal::data_written(const File& inode, const RecordedWrite& write) {
    JournaledFile& file = files_.at(inode->ino);
    const std::optional<CopyOwner>& owner = inode->writers.owner();
    wire::JournalRecordT record = record_of(wire::JournalKind::write, inode->ino);
    record.change = file.state.last_change = inode->last_change();
    record.offset = write.offset;
    record.time_ns = inode->held->mtime.ns();
    record.thread = write.thread;
    record.is_append = write.is_append;
    record.is_batched = write.is_batched;
    record.keeps_size = write.keeps_size;
    if (owner)
        record.owner =
            std::make_unique<wire::JournalOwner>(owner->uid, owner->gid, owner->may_read);
    const Transaction both(*this);
    const Id id = planted_bug("client.journal_forgets_appends") && write.is_append
                      ? 0
                      : add(record, write.data);
    const size_t space = RecordStore::space_for(builder_.GetSize() + write.data.size());
    file.writes.push_back({record.change, id, static_cast<uint32_t>(space)});
    file.space += space;
    written_space_ += space;
    written_at_ = mount_.loop_.now();
    record_outcome(write.request, Effect::write, {});
}

void Journal::commit_began(const File& inode, uint64_t covered) {
    file_changed(inode);
    if (JournaledFile* file = find(*inode)) file->covered = covered;
}

// An fdatasync settles writes without a commit, so the file's record must then have their time.
void Journal::data_settled(const File& inode, uint64_t change) {
    JournaledFile* file = find(*inode);
    if (!file) return;
    const Transaction all(*this);
    const size_t writes = file->writes.size();
    drop_writes(*file, change);
    if (file->writes.size() < writes && change > inode->unwritten.committed()) file->state = {};
    file_changed(inode);
}

void Journal::drop_writes(JournaledFile& file, uint64_t last_change) {
    for (; !file.writes.empty() && file.writes.front().change <= last_change;
         file.writes.pop_front()) {
        store_.erase(file.writes.front().id);
        file.space -= file.writes.front().space;
        written_space_ -= file.writes.front().space;
    }
}

void Journal::set_aside(JournaledFile& file) {
    if (file.writes.empty() || set_aside_space_ + file.space > kRoomForLostFiles) return;
    set_aside_space_ += file.space;
    set_aside_.push_back(std::exchange(file.id, 0));
    for (Write& write : file.writes) set_aside_.push_back(std::exchange(write.id, 0));
    set_aside_.push_back(add(record_of(wire::JournalKind::file, file.inode->ino)));
}

void Journal::set_aside(const JournalContents::File& saved) {
    uint64_t space = 0;
    for (const JournalContents::Write& write : saved.writes)
        space += RecordStore::space_for(write.data.size());
    if (space == 0 || set_aside_space_ + space > kRoomForLostFiles) return;
    set_aside_space_ += space;
    const InodeId ino{saved.writes.front().record.ino};
    wire::JournalRecordT state = record_of(wire::JournalKind::file, ino);
    state.file = std::make_unique<wire::JournalFileT>(saved.state);
    const Transaction all(*this);
    set_aside_.push_back(add(state));
    for (const JournalContents::Write& write : saved.writes)
        set_aside_.push_back(add(write.record, write.data.view()));
    set_aside_.push_back(add(record_of(wire::JournalKind::file, ino)));
}

void Journal::forget_saved_files() {
    const Transaction all(*this);
    for (const Id id : std::exchange(set_aside_, {})) store_.erase(id);
    set_aside_space_ = 0;
}

uint64_t Journal::written_bytes(const Inode& inode) const {
    const auto file = files_.find(inode.ino);
    return file == files_.end() ? 0 : file->second.space;
}

bool Journal::is_full() const {
    return written_space_ >= kLimitsOfWrites * mount_.options_.dirty_limit;
}

// --- locks

void Journal::record_lock(InodeId ino, const Lock& lock) {
    wire::JournalRecordT record = record_of(wire::JournalKind::lock, ino);
    record.lock = std::make_unique<wire::SavedLockT>(saved_lock(ino, lock));
    locks_[ino].push_back(add(record));
}

// A file without locks keeps a record for as long as an outage may have hidden the last unlock.
void Journal::lock_changed(InodeId ino, const Lock& lock) {
    constexpr size_t kSpareRecords = 16;
    const LockSet& held = mount_.locks.held(ino);
    const Transaction all(*this);
    record_lock(ino, lock);
    if (locks_[ino].size() > 2 * held.size() + kSpareRecords) record_locks(ino);
}

void Journal::record_locks(InodeId ino) {
    const Transaction all(*this);
    for (const Id id : std::exchange(locks_[ino], {})) store_.erase(id);
    record_lock(ino, Lock());
    for (const Lock& one : mount_.locks.held(ino).all()) record_lock(ino, one);
}

// --- the requests of programs

void Journal::record_outcome(RequestId request, Effect effect, Outcome outcome) {
    if (request == 0 || planted_bug("client.journal_forgets_outcomes")) return;
    wire::JournalRecordT record = record_of(wire::JournalKind::outcome, outcome.ino);
    record.request = request;
    record.effect = static_cast<uint8_t>(effect);
    record.existed = outcome.existed;
    KnownOutcome& known = outcomes_[{request, effect}];
    known.outcome = outcome;
    replace(&known.id, record);
}

void Journal::request_answered(RequestId request) {
    inherited_.erase(request);
    const Transaction all(*this);
    if (inherited_.empty() && std::exchange(has_lost_outcomes_, false)) session_changed();
    auto next = outcomes_.lower_bound({request, Effect{}});
    for (; next != outcomes_.end() && next->first.first == request; next = outcomes_.erase(next))
        store_.erase(next->second.id);
}

Result<std::optional<Outcome>> Journal::outcome(RequestId request, Effect effect) const {
    if (has_lost_outcomes_) return Status(Errc::io, "the request may have been carried out");
    const auto known = outcomes_.find({request, effect});
    if (known == outcomes_.end()) return std::optional<Outcome>();
    return std::optional(known->second.outcome);
}

}  // namespace lumeofs::client

// SPDX-License-Identifier: Apache-2.0
#include "client/journal/replay.h"

#include <sys/stat.h>

#include <set>
#include <utility>

#include "client/coherence/lease_return.h"
#include "client/inode/commit.h"
#include "client/journal/journal.h"
#include "client/journal/journaled_file.h"
#include "client/mount.h"
#include "client/rpc/convert.h"
#include "client/saved_locks.h"
#include "common/base/planted_bug.h"
#include "common/wire/codec.h"
#include "common/wire/footprint.h"

namespace lumeofs::client {
namespace {

NameLog::Entry entry_of(JournalContents::Mutation& saved) {
    wire::BatchT& batch = *saved.mutation.batch;
    NameLog::Entry entry;
    entry.op = std::move(*batch.ops.front());
    entry.thread = saved.record.thread;
    entry.answered = saved.record.is_applied;
    if (batch.before) entry.before = to_attr(*batch.before);
    for (const wire::InodeVersion& seen : batch.seen)
        entry.touched.emplace_back(InodeId{seen.ino()}, nullptr);
    if (saved.record.is_write_back) entry.done = [](const MetaAnswer&) {};
    return entry;
}

// A crash can come between a creation and the record of its file, whose commit ends the mark.
void add_pending_files(JournalContents& contents) {
    for (const auto& [position, saved] : contents.log) {
        const wire::LoggedOpT& logged = *saved.mutation.batch->ops.front();
        const wire::MakeT* make = logged.op.AsMake();
        if (!make || !make->data_pending || contents.files.contains(InodeId{logged.ino})) continue;
        wire::JournalFileT& file = contents.files[InodeId{logged.ino}].state;
        file.attr = std::make_unique<wire::AttrT>();
        file.attr->ino = logged.ino;
        file.attr->mode = S_IFREG;
        file.attr->nlink = 1;
        file.attr->is_inline = true;
        file.mark = static_cast<uint8_t>(PendingMark::in_force);
        file.last_change = 1;
    }
}

bool returns_lease(const wire::MutationOpUnion& op) {
    return (op.AsCommitWrite() && op.AsCommitWrite()->release) ||
           (op.AsWriteInline() && op.AsWriteInline()->release);
}

}  // namespace

void Replay::restore(JournalContents& contents) {
    salvage_files(mount_, contents.set_aside);
    restore_locks(contents);
    add_pending_files(contents);
    restore_files(contents);
    restore_outputs(contents);
    restore_log(contents);
    repeat_mutations(contents);
    std::map<InodeId, uint64_t> last_changes;  // of names; a write-back ends no exposure of them
    for (const auto& [position, saved] : contents.log) {
        for (const wire::InodeVersion& seen : saved.mutation.batch->seen) {
            if (!saved.record.is_write_back) last_changes[InodeId{seen.ino()}] = position;
        }
    }
    mount_.losses().inherit_exposures([&](LossKind kind, InodeId ino) -> std::optional<uint64_t> {
        if (kind != LossKind::names && files_.contains(ino)) return files_.at(ino)->last_change();
        if (kind == LossKind::names && last_changes.contains(ino)) return last_changes.at(ino);
        return std::nullopt;
    });
    file_step_ended();
}

void Replay::salvage_files(Mount& mount, const std::vector<JournalContents::File>& files) {
    for (const JournalContents::File& saved : files) {
        const InodePtr inode = mount.inodes_.unlisted(InodeId{saved.state.attr->ino});
        restore_file(saved, *inode, [](const auto&) {});
        mount.salvage.add(*inode);
    }
}

void Replay::salvage(Mount& mount, JournalContents& contents) {
    salvage_files(mount, contents.set_aside);
    std::deque<NameLog::Entry> entries;
    for (auto& [position, saved] : contents.log) entries.push_back(entry_of(saved));
    mount.salvage.add(entries);
}

void Replay::restore_locks(const JournalContents& contents) {
    for (const wire::JournalRecordT& record : contents.locks) {
        if (!record.lock) continue;
        mount_.locks.restore(InodeId{record.ino}, restored_lock(*record.lock));
        mount_.locks.may_have_released(InodeId{record.ino});
    }
    for (const InodeId ino : mount_.locks.in_use())
        mount_.inodes_.obtain(ino)->opens.session_inherited();
}

void Replay::restore_files(JournalContents& contents) {
    for (auto& [ino, saved] : contents.files) {
        const InodePtr inode = files_[ino] = mount_.inodes_.obtain(ino);
        restore_file(saved, *inode, [&](const JournalContents::Write& write) {
            const wire::JournalRecordT& record = write.record;
            if (journal_.written_bytes(*inode) == 0) journal_.file_changed(inode);
            journal_.data_written(inode,
                                  {.offset = record.offset,
                                   .data = write.data.view(),
                                   .thread = record.thread,
                                   .is_append = record.is_append,
                                   .is_batched = record.is_batched,
                                   .keeps_size = record.keeps_size});
        });
        saved.writes.clear();
        inode->opens.open_in_doubt();
        inode->unwritten.commit_sent(true);
        inode->lease.last_commit_began();
        if (saved.state.lease != wire::JournalLease::held)
            inode->lease.reclaim_began(
                saved.state.lease == wire::JournalLease::lost ? Reclaim::buffered : Reclaim::all);
        if (saved.state.is_closed) mount_.acks_.inherit_closed(inode);
        mount_.flusher_.account(inode);
    }
}

void Replay::restore_outputs(const JournalContents& contents) {
    for (const auto& [ino, data_version] : contents.outputs) {
        const InodePtr inode = mount_.inodes_.find(ino);
        if (!inode) continue;
        if (!inode->held) inode->last_attr.data_version = data_version;
        inode->unwritten.output_began();
        journal_.file_changed(inode);
    }
}

void Replay::restore_log(JournalContents& contents) {
    if (contents.log.empty()) return;
    NameLog& log = mount_.known_names_.log();
    log.begin_inheritance(contents.log.begin()->first);
    std::set<InodeId> directories;
    for (auto& [position, saved] : contents.log) {
        for (const uint64_t dir : saved.record.directories) {
            if (directories.emplace(dir).second) mount_.directories_.inherit(InodeId{dir});
        }
        for (const wire::InodeVersion& seen : saved.mutation.batch->seen)
            log.note_version(InodeId{seen.ino()}, seen.version());
        NameLog::Entry entry = entry_of(saved);
        if (entry.done) entry.done = learning_outcome(entry.op.op, saved.record.change);
        const auto file = files_.find(wire::footprint_of(entry.op.op).write_lease);
        if (file != files_.end()) journal_.commit_began(file->second, saved.record.change);
        log.append(std::move(entry));
    }
    mount_.directories_.give_all_back();
    has_mutations_ = true;
    ++file_steps_left_;
    log.when_answered(log.end(), [this](const Status& status) {
        result_ = status;
        if (!status.is_ok()) journal_.lose_outcomes();
        file_step_ended();
    });
}

// Only the last batch can be unanswered: the callback of the one before has sent it.
void Replay::repeat_mutations(JournalContents& contents) {
    MetaClient& meta = mount_.meta_;
    const auto repeat = [&](JournalContents::Mutation& sent, MetaDone done) {
        journal_.record_mutation(
            sent.record, sent.mutation.slot, wire::encode<wire::Mutation>(sent.mutation));
        meta.repeat_mutation(std::move(sent.mutation), sent.record.request, std::move(done));
    };
    JournalContents::Mutation* batch = nullptr;
    for (JournalContents::Mutation& sent : contents.sent) {
        if (planted_bug("client.journal_forgets_mutations")) break;
        has_mutations_ = true;
        if (sent.mutation.batch) {
            if (!sent.mutation.batch->ops.empty()) batch = &sent;
            continue;
        }
        const bool is_leased = bool(wire::footprint_of(sent.mutation.op).write_lease);
        ++(is_leased ? file_steps_left_ : steps_left_);
        const MetaDone learn = learning_outcome(sent.mutation.op, sent.record.change);
        repeat(sent, [this, learn, is_leased](MetaAnswer answer) {
            // The leader's answer would be to a second try.
            if (answer.tries < 2) journal_.lose_outcomes();
            files_.empty() ? mount_.inodes_.learn(answer.reply) : learn(std::move(answer));
            is_leased ? file_step_ended() : step_ended();
        });
    }
    if (contents.log.empty()) return;
    NameLog& log = mount_.known_names_.log();
    batch ? repeat(*batch, log.inherit_batch(batch->record.position)) : log.end_inheritance();
}

MetaDone Replay::learning_outcome(const wire::MutationOpUnion& op, uint64_t covered) {
    return [this, op, covered](const MetaAnswer& answer) {
        const wire::AttrT* attr = answer.reply.attr.get();
        const InodeId leased = wire::footprint_of(op).write_lease;
        const auto file = files_.find(leased ? leased : InodeId{attr ? attr->ino : 0});
        if (!answer.status.is_ok() || file == files_.end()) return;
        const InodePtr& inode = file->second;
        if (!inode->live_held()) return;
        learn_outcome(*inode, op, covered, attr);
        follow_next_writes(*inode, answer.reply);
        if (!inode->dirty() && returns_lease(op)) {
            if (inode->has_exclusive_pages())
                inode->pages.served_unleased(inode->held->attr.data_version);
            inode->end_lease();
            send_lease_return(mount_.meta_, inode, mount_.advance_);  // the Attach has declared it
        }
        mount_.flusher_.settle_committed(inode);
    };
}

// --- the end

bool Replay::wait(const StatusDone& then) {
    if (is_running_) waiting_.push_back(then);
    return is_running_;
}

// In a task of its own, because a step ends inside the name log or a request.
void Replay::file_step_ended() {
    if (--file_steps_left_ == 0) mount_.loop_.post([this] { resume_files(); });
}

void Replay::step_ended() {
    if (--steps_left_ == 0) mount_.loop_.post([this] { finish(); });
}

void Replay::resume_files() {
    for (const auto& [ino, inode] : files_) {
        inode->unwritten.commit_answered();
        inode->lease.inherited_commit_ended();
    }
    for (const auto& [ino, inode] : std::exchange(files_, {})) {
        if (inode->is_lost()) continue;
        mount_.flusher_.settle_committed(inode);
        // The next grant brings the layout and the quotas.
        if (!inode->has_exclusive_pages()) mount_.leases_.return_lease(inode);
        if (inode->dirty()) mount_.flusher_.flush(inode, [](const Status&) {});
        inode->wake_readers();
        mount_.advance(inode);
    }
    step_ended();
}

// The mutations may have opened files that nobody here knows of. An Attach closes them.
void Replay::finish() {
    is_running_ = false;
    if (has_mutations_) mount_.meta_.attach_again(0);
    for (const StatusDone& then : std::exchange(waiting_, {})) then(result_);
}

}  // namespace lumeofs::client

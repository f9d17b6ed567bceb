// SPDX-License-Identifier: Apache-2.0
#include "metad/consensus/durable_raft.h"

#include <fmt/format.h>

#include <algorithm>
#include <iterator>
#include <utility>

#include "common/base/log.h"
#include "common/base/planted_bug.h"
#include "metad/consensus/compare_entry.h"

namespace lumeofs::consensus {
namespace {

// A comparison is of the state as it is at its index: what follows waits for the next turn.
std::deque<raft::Entry>::iterator end_of_next_batch(std::deque<raft::Entry>& commits) {
    constexpr ptrdiff_t kEntriesMax = 128;
    constexpr size_t kBytesMax = 128 << 10;
    auto end = commits.begin();
    for (size_t bytes = 0;
         end != commits.end() && end - commits.begin() < kEntriesMax && bytes < kBytesMax;) {
        const raft::Entry& entry = *end++;
        if (entry.kind == raft::EntryKind::compare) break;
        bytes += entry.payload ? entry.payload->size() : 0;
    }
    return end;
}

}  // namespace

DurableRaft::DurableRaft(
    Storage& storage, ReplicatedState& state, const raft::Options& core, Prng prng, Events events)
    : storage_(storage), state_(state), core_(core), prng_(prng), events_(std::move(events)) {}

Status DurableRaft::restore() {
    core_.has_state = !lacks_state();
    core_.id = storage_.identity.node;
    core_.disk = storage_.identity.node_uuid;
    core_.seed = prng_.fork("core").next() ^ core_.id.value;
    raft::Restored restored;
    restored.hard_state = storage_.hard_state->state();
    restored.floor = storage_.log->floor();
    restored.last = storage_.log->last();
    restored.applied = std::max(state_.applied(), restored.floor.index);
    auto node = raft::RaftNode::restore(core_, restored, storage_.log.get());
    if (node.code() == Errc::corrupt) {
        return Status(Errc::corrupt,
                      std::string(node.status().text()) +
                          ". This disk must not vote any more: " + storage_.how_to_replace);
    }
    LFS_ASSIGN(node_, std::move(node));
    soft_ = raft::SoftState();
    soft_.term = restored.hard_state.term;
    return Status();
}

std::optional<raft::ProposalOutcome> DurableRaft::step(const raft::Event& event) {
    raft::Update update = node_->step(event);
    if (update.soft_state) soft_ = *update.soft_state;
    if (update.persist_id != 0) {
        writes_.push_back(
            {update.persist_id, update.hard_state, update.truncate_from, std::move(update.append)});
    }
    if (update.install) install_ = update.install;
    if (update.snapshot_refused) {
        const Status removed = storage_.snapshots.remove(update.snapshot_refused->id);
        if (!removed.is_ok()) {
            LFS_LOG(warn, "cannot remove a refused snapshot: {}", removed.to_string());
        }
    }
    std::move(update.send_after_persist.begin(),
              update.send_after_persist.end(),
              std::back_inserter(after_persist_));
    // Without a state they are read again from the log when there is one.
    if (!lacks_state()) {
        std::move(update.commit.begin(), update.commit.end(), std::back_inserter(commits_));
    }
    events_.send(update.send_now);
    events_.stepped(update);
    // A leader says it again and again; one message may be damaged. Without a state there is none
    // to contradict: the leader's takes the place of the log too.
    constexpr uint32_t kContradictionsBelieved = 10;
    if (!update.commit.empty() ||
        (update.contradicted &&
         std::exchange(contradicted_, *update.contradicted) != *update.contradicted))
        contradictions_ = 0;
    if (update.contradicted && !lacks_state() && ++contradictions_ == kContradictionsBelieved) {
        // A disk without a vote gets entries only after an operator chose the leader's history.
        const raft::Membership members = status().membership;
        if (members.is_voter(core_.id) && members.find(core_.id)->disk == core_.disk) {
            fail(storage_.mark_ahead(contradicted_));
        } else {
            give_up_state(Status(
                Errc::conflict,
                fmt::format("entry {} was committed here, but the leader has a different one. "
                            "After a restart, this metad adopts the state of the others",
                            contradicted_.value)));
        }
    }
    return update.proposal;
}

void DurableRaft::give_up_state(const Status& why) {
    state_.condemn(why);
    fail(why);
}

void DurableRaft::end() {
    const raft::Update last = node_->step(raft::Failed{});
    if (last.soft_state) soft_ = *last.soft_state;
    writes_.clear();
    after_persist_.clear();
    syncing_.reset();
    commits_.clear();
    loading_.end();
    install_.reset();
}

Status DurableRaft::become_another() {
    LFS_TRY(storage_.log->sync());
    stable_.reset();
    LFS_TRY(storage_.become_another({prng_.next(), prng_.next()}));
    return restore();
}

// One sync runs on the disk's queue while the next writes gather [47 threads by role]. A snapshot
// is installed only on an idle log, so it waits for the disk here.
void DurableRaft::persist(bool may_write) {
    LogStore& log = *storage_.log;
    if (!log.failure().is_ok()) return fail(log.failure());  // of a read from inside a step
    if (syncing_ && install_) finish_sync(log.sync());
    if (syncing_ || (!writes_.empty() && !may_write && !install_)) return;
    const std::vector<Write> writes = std::exchange(writes_, {});
    std::vector<raft::Message> messages = std::exchange(after_persist_, {});
    if (writes.empty()) return events_.send(messages);
    Status status = write_all(writes);
    if (status.is_ok() && !planted_bug("consensus.ack_before_sync")) status = log.begin_sync();
    if (!status.is_ok()) return fail(status);
    syncing_ = std::make_shared<Sync>(Sync{writes.back().persist_id, std::move(messages)});
    log.when_written([this, sync = std::weak_ptr(syncing_)](const Status& written) {
        if (!sync.expired()) finish_sync(written);
    });
}

void DurableRaft::finish_sync(const Status& status) {
    const std::shared_ptr<Sync> sync = std::exchange(syncing_, nullptr);
    if (!status.is_ok()) return fail(status);
    stable_.reset();
    events_.send(sync->messages);
    step(raft::Persisted{sync->persist_id});
}

void DurableRaft::await_disk() {
    if (syncing_ || (writes_.empty() && after_persist_.empty()) ||
        std::exchange(awaits_disk_, true))
        return;
    storage_.log->when_written([this](const Status&) {
        awaits_disk_ = false;
        events_.may_write();
    });
}

void DurableRaft::write_ahead() {
    if (writes_.empty() || syncing_) return;
    const std::vector<Write> writes = std::exchange(writes_, {});
    writes_.push_back({writes.back().persist_id, {}, {}, {}});
    if (const Status status = write_all(writes); !status.is_ok()) fail(status);
}

// One write for the entries of all updates, unless term or vote or the cutting of a
// conflict lies between them.
Status DurableRaft::write_all(const std::vector<Write>& writes) {
    LogStore& log = *storage_.log;
    stable_ = stable();
    std::optional<LogIndex> truncate_from;
    std::vector<raft::Entry> entries;
    const auto write_gathered = [&]() -> Status {
        if (!truncate_from && entries.empty()) return Status();
        LFS_TRY(log.write(truncate_from, entries));
        truncate_from.reset();
        entries.clear();
        return Status();
    };
    for (const Write& write : writes) {
        if (write.hard_state) {
            LFS_TRY(write_gathered());
            LFS_TRY(log.begin_sync());  // the queue completes it before the record that names it
            LFS_TRY(storage_.hard_state->save(*write.hard_state, log.synced_batch()));
        }
        if (write.truncate_from) {
            LFS_TRY(write_gathered());
            truncate_from = write.truncate_from;
            stable_ = std::min(stable(), *truncate_from - 1);
        }
        entries.insert(entries.end(), write.append.begin(), write.append.end());
    }
    return write_gathered();
}

void DurableRaft::apply() {
    if (commits_.empty() || (loading_.is_active() && !install_)) return;
    auto end = end_of_next_batch(commits_);
    std::vector<View> commands;
    commands.reserve(static_cast<size_t>(end - commits_.begin()));
    for (auto entry = commits_.begin(); entry != end; ++entry) {
        const bool command = entry->kind == raft::EntryKind::command && entry->payload;
        commands.push_back(command ? View(*entry->payload) : View());
    }
    const LogIndex first = commits_.front().index;
    LFS_ASSERT(first == state_.applied() + 1);
    loading_.restart();
    const auto resume = loading_.guard([this] {
        loading_.end();
        events_.may_write();
    });
    // The core expects a snapshot to be installed before its next message.
    const std::optional<Bytes> place = place_to_compare(*std::prev(end), state_);
    if (place && !install_ && !state_.preload_comparison(*place, resume)) return;
    Result<std::vector<Bytes>> replies =
        install_ ? state_.apply(first, commands) : state_.try_apply(first, commands, resume);
    if (!replies) return fail(replies.status().with_context("applying the log"));
    if (replies->empty()) return;
    loading_.end();
    LFS_ASSERT(replies->size() <= commits_.size());
    end = commits_.begin() + static_cast<std::ptrdiff_t>(replies->size());
    const std::vector<raft::Entry> batch(std::make_move_iterator(commits_.begin()),
                                         std::make_move_iterator(end));
    commits_.erase(commits_.begin(), end);
    step(raft::Applied{batch.back().index});
    events_.applied(batch, std::move(*replies));
}

bool DurableRaft::received(NodeId leader, Term term, const raft::SnapshotDescriptor& snapshot) {
    if (lacks_state() && snapshot.index >= storage_.log->floor().index) {
        if (leads()) step(raft::StepDown{});  // elected while the state was on its way
        install_ = snapshot;                  // the core, which needs none, is not asked
    } else {
        step(raft::SnapshotReceived{leader, term, snapshot});
    }
    return install_.has_value();
}

bool DurableRaft::install() {
    if (!install_ || syncing_ || !writes_.empty() || !after_persist_.empty() || !commits_.empty())
        return false;
    const raft::SnapshotDescriptor snapshot = *std::exchange(install_, std::nullopt);
    const bool lacked_state = lacks_state();
    LFS_LOG(info, "installing a snapshot of entry {}", snapshot.index.value);
    Status status = storage_.snapshots.begin_install(snapshot);
    if (status.is_ok()) {
        status = storage_.install({snapshot, storage_.snapshots.path_of(snapshot.id)}, state_);
    }
    // The log stays as it is if it has the snapshot's entry; the core begins anew from both.
    if (status.is_ok() && lacked_state) status = restore();
    if (!status.is_ok()) {
        fail(status.with_context("installing a snapshot"));
        return false;
    }
    if (!lacked_state) step(raft::SnapshotInstalled{snapshot.index});
    return true;
}

}  // namespace lumeofs::consensus

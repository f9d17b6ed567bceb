// SPDX-License-Identifier: Apache-2.0
// DurableRaft: the Raft core (metad/raft/) with what obeys it on this machine: the disk with log,
// term and vote, and the replicated state.
//
// step() is the only way into the core. Its orders to write, to apply or to put a snapshot in place
// wait here until the owner's batch of tasks ends. The owner then calls persist(), apply() and
// install() in this order, until nothing is left: many steps cost one write and one sync.
//
// I1 holds because messages that rely on a write leave after the queued sync of all writes
// that were ordered before them. I3: nothing is done any more after the first failed write, sync or
// apply: Events::failed tells the owner, who calls end().
//
// A metad whose state was lost or damaged, but not its log, votes and stores entries as before. It
// applies nothing until the leader has sent it a state, and leads only to give its log to others.
// single-thread: the loop.
#pragma once

#include <deque>
#include <functional>
#include <memory>
#include <optional>
#include <vector>

#include "common/base/lifetime.h"
#include "common/base/prng.h"
#include "metad/consensus/storage.h"
#include "metad/raft/raft_node.h"

namespace lumeofs::consensus {

class DurableRaft {
public:
    struct Events {
        std::function<void(std::vector<raft::Message>&)> send;  // takes them
        // The core has made a step: the rest of its update, for those who lead, read and connect.
        std::function<void(raft::Update&)> stepped;
        std::function<void(const std::vector<raft::Entry>&, std::vector<Bytes> replies)> applied;
        std::function<void(const Status&)> failed;
        std::function<void()> may_write;  // writes or commits need not wait for the disk any more
    };

    // Without the members of `core` that the disk knows.
    DurableRaft(Storage& storage,
                ReplicatedState& state,
                const raft::Options& core,
                Prng prng,
                Events events);

    // The core begins from what is on the disk, and has heard of nobody.
    Status restore();
    std::optional<raft::ProposalOutcome> step(const raft::Event& event);
    // The core ends, and what it has ordered and is not done yet never is.
    void end();
    void forget_sync() { syncing_.reset(); }  // the owner has stopped
    // After end(): the disk gets a new name, under which it has promised nothing, and what it has
    // is read again, as if it had just been started.
    Status become_another();
    void fail(const Status& why) { events_.failed(why); }
    // The state is not that of the others: the next start takes theirs.
    void give_up_state(const Status& why);

    bool has_orders() const {  // besides writes
        return (!commits_.empty() && !loading_.is_active()) || install_;
    }
    bool must_install() const { return install_.has_value(); }
    bool is_syncing() const { return syncing_ != nullptr; }
    LogIndex stable() const { return stable_.value_or(storage_.log->last()); }
    // The first half of persist(), without a sync.
    void write_ahead();
    // Queues the writes and a sync, unless one is running or `may_write` is false.
    void persist(bool may_write = true);
    // Arranges for Events::may_write if writes are left that no running sync will follow up.
    void await_disk();
    void apply();
    // True: a snapshot was put in place, and the membership may be another.
    bool install();
    // A snapshot has come from a leader of that term. False: it is of no use here.
    bool received(NodeId leader, Term term, const raft::SnapshotDescriptor& snapshot);

    const raft::SoftState& soft() const { return soft_; }
    bool leads() const { return soft_.role == raft::Role::leader; }
    bool lacks_state() const { return state_.applied() < storage_.log->floor().index; }
    raft::NodeStatus status() const { return node_->status(); }
    raft::SnapshotDescriptor describe(LogIndex index) const { return node_->describe(index); }
    Storage& storage() const { return storage_; }
    ReplicatedState& state() const { return state_; }

private:
    struct Write {
        uint64_t persist_id = 0;
        std::optional<raft::HardState> hard_state;
        std::optional<LogIndex> truncate_from;
        std::vector<raft::Entry> append;
    };
    Status write_all(const std::vector<Write>& writes);
    struct Sync {
        uint64_t persist_id = 0;
        std::vector<raft::Message> messages;
    };
    void finish_sync(const Status& status);

    Storage& storage_;
    ReplicatedState& state_;
    raft::Options core_;
    Prng prng_;
    Events events_;
    std::unique_ptr<raft::RaftNode> node_;
    raft::SoftState soft_;

    std::vector<Write> writes_;
    std::vector<raft::Message> after_persist_;
    std::shared_ptr<Sync> syncing_;
    std::optional<LogIndex> stable_;  // while the log has entries that are not durable
    bool awaits_disk_ = false;
    std::deque<raft::Entry> commits_;
    Lifetime loading_ = Lifetime::inactive();  // the state reads pages for the first of commits_
    std::optional<raft::SnapshotDescriptor> install_;
    LogIndex contradicted_;  // a committed entry in whose place the leader seems to have another
    uint32_t contradictions_ = 0;  // of that entry, without a commit in between
};

}  // namespace lumeofs::consensus

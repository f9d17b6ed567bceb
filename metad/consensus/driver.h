// SPDX-License-Identifier: Apache-2.0
// RaftDriver: Consensus over the Raft core with its disk (durable_raft.h) and the other metads.
//
// Everything that arrives in one batch of loop tasks (messages, proposals, reads, ticks) is stepped
// into the core; when the batch ends, work() obeys: send what need not wait, write and sync ONCE,
// send what waited, apply, answer. So what arrives while a sync runs is the next batch, and the
// leader's sync overlaps those of the followers.
//
// I3: the first failed write, sync or apply ends this node's part: nothing is sent, voted or
// answered any more, status().trouble says why, and options.on_failure tells the process, which
// should exit. A damaged log is refused by open() already.
//
// Order of calls: open() (the state machine is open), start() on the loop, then feed on_push() and
// on_request() with what the RPC server gets for Method::raft and Method::snapshot_piece; stop(),
// then destroy. open() returns a driver that does nothing before start().
// single-thread: the metad loop.
#pragma once

#include <memory>
#include <string>
#include <vector>

#include "common/base/lifetime.h"
#include "metad/consensus/compaction.h"
#include "metad/consensus/comparison.h"
#include "metad/consensus/consensus.h"
#include "metad/consensus/durable_raft.h"
#include "metad/consensus/group.h"
#include "metad/consensus/leadership.h"
#include "metad/consensus/member_changes.h"
#include "metad/consensus/neighbours.h"
#include "metad/consensus/peer_link.h"
#include "metad/consensus/proposals.h"

namespace lumeofs::consensus {

// DriverOptions is large on purpose: it is all that the room is told, once, from outside.
struct DriverOptions {
    std::string data_dir;  // exists; everything goes below data_dir/raft
    NodeId node;
    std::string address;              // of this node, as the others reach it ("host:port")
    std::vector<raft::Member> peers;  // id and address of each first member, this node among them,
                                      // by id (founding.h); with a log only a hint for dialling
    uint64_t seed = 0;                // from the system's random source, different for every start
    Nanos tick = kRaftTick;
    uint32_t election_ticks = static_cast<uint32_t>(kElectionTimeoutMin / kRaftTick);
    uint32_t heartbeat_ticks = static_cast<uint32_t>(kRaftHeartbeat / kRaftTick);
    uint32_t start_pause_ticks = static_cast<uint32_t>(kElectionTimeoutMin / kRaftTick);
    // The lowest election_ticks with which another metad may run, unless this one's is lower.
    uint32_t others_election_ticks = static_cast<uint32_t>(kElectionTimeoutMin / kRaftTick);
    uint64_t log_bytes_max = uint64_t{256} << 20;  // beyond: checkpoint and cut (raft_log_max_size)
    uint64_t log_bytes_kept = uint64_t{32} << 20;  // newest entries that a cut leaves for laggards
    uint64_t segment_bytes = kRaftSegmentBytes;
    Nanos compare_every = kCompareEvery;  // 0: the states are not compared (comparison.h)
    Nanos compare_round_every = kCompareRoundEvery;
    size_t proposals_max = 16'384;  // waiting here; beyond: busy
    uint64_t proposal_bytes_max = uint64_t{64} << 20;
    std::function<Hello()> hello;                   // for links to other metads
    std::function<void(const Status&)> on_failure;  // once; the process should exit with this error
    std::function<void()> on_no_room;               // for the state that the leader sends
    std::function<bool(NodeId)> is_retired;  // of `peers`, and removed on purpose; may be empty
    // Backups have the log up to there, and want the rest; may be empty.
    std::function<std::optional<LogIndex>()> copied;
    // Others have found this disk in an older state. It has its old name still.
    std::function<Status()> on_put_back;
    // A cluster that this metad was in, by a record outside data_dir (founding.h); 0 = of none.
    raft::Uuid known_cluster;
    // With the cluster's name, before the proposers of applied entries hear of it; may be empty.
    std::function<void(raft::Uuid)> on_applied;
    // Of a volume. Its `peers` are all metads that may take it in. People give it no orders
    // about members.
    bool may_found = true;
    uint32_t group = 0;
    Neighbours* neighbours = nullptr;
    std::function<bool(NodeId)> is_gone;  // it is no metad of the cluster any more
    std::function<bool()> is_detached;    // this metad knows no leader of group 0
};

// The largest command that propose() takes.
inline constexpr size_t kMaxCommandBytes = kMaxBytesPerAppend;

// RaftDriver is large on purpose: it implements Consensus, and most methods only pass a call on.
class RaftDriver final : public Consensus {
public:
    struct Env {
        Loop& loop;
        FileSystem& fs;
        Transport& transport;
    };

    // Requires: `state` is open and outlives the driver; so do loop, fs and transport.
    // config: the directory is another node's, or the options make no sense.
    // corrupt: the log, or term and vote, are damaged: this node must not take part.
    static Result<std::unique_ptr<RaftDriver>> open(const Env& env,
                                                    const DriverOptions& options,
                                                    ReplicatedState& state);
    ~RaftDriver() override;
    RaftDriver(const RaftDriver&) = delete;
    RaftDriver& operator=(const RaftDriver&) = delete;

    void start();
    // Ends links and timers; who still waits gets shutting_down. Nothing happens afterwards.
    void stop();

    // Introduces itself to these, members or not. A volume may have moved on to metads that this
    // log does not name: their leader takes it in, or tells it that it is out.
    void call(const std::vector<raft::Member>& metads);
    // Another group has found this disk in an older state.
    Status give_up_vote() { return running_ ? become_another() : Status(); }

    // From the RPC server, for pushes and requests of peers with Role::metad.
    void on_push(const Hello& from, const RpcPush& push);
    void on_request(const Hello& from, RpcRequest request);

    // --- Consensus
    void propose(Bytes command, ProposeDone done) override;
    void read_barrier(ReadDone done) override;
    bool is_ready_leader() const override { return ready_; }
    Term term() const override { return raft_.soft().term; }
    NodeId leader() const override { return raft_.soft().leader; }
    std::string leader_address() const override;
    Nanos quorum_contact() const override {
        return leadership_ ? leadership_->quorum_contact() : -1;
    }
    ConsensusStatus status() const override;
    bool has_room() const override { return group_.has_room(); }
    void on_leadership(std::function<void(bool)> changed) override {
        leadership_changed_.push_back(std::move(changed));
    }

    // --- administration; `done` may come from inside the call
    void change_membership(const raft::MembershipProposed& change,
                           std::function<void(Status)> done) {
        if (!running_) return done(Status(Errc::unavailable, "consensus has stopped"));
        changes_.change(change, std::move(done));
    }
    void order(const GroupOrder& order, GroupAnswer done) override;
    // Target 0: whoever can lead best. ok: begun (see leader() for what comes of it).
    Status transfer_leadership(NodeId target);
    // Begins a checkpoint unless one runs, and cuts the log when it is done: down to
    // log_bytes_kept, or with `everything` as far as the members that answer allow.
    void compact(bool everything = false) {
        if (running_) compaction_.start(everything);
    }

    // Of this node; the others hear of it. A leader hands over to one that has room, if any has.
    void set_disk_full(bool full);
    // Called every few seconds while this node cannot accept connections; the others hear of it.
    // A leader hands over to one that can, if there is any.
    void note_cannot_accept();

    // False: its database is lost, and its log begins later.
    bool has_state() const { return !raft_.lacks_state(); }
    bool votes_alone() const { return group_.membership().voters() == std::vector{options_.node}; }
    const Group& group() const { return group_; }
    Uuid cluster() const { return storage_->identity.cluster; }
    const Status& failure() const { return failure_; }
    uint64_t frames_sent() const { return links_.frames_sent(); }  // since the start, to all metads
    const LogStore& log() const { return *storage_->log; }
    // At least `first`, and about `bytes` of those up to `last`. stale: the log begins later.
    Result<std::vector<raft::Entry>> load_entries(LogIndex first, LogIndex last, uint64_t bytes);

private:
    RaftDriver(const Env& env,
               const DriverOptions& options,
               ReplicatedState& state,
               std::unique_ptr<Storage> storage,
               const Prng& prng);

    // The batch: events of the core, its work, the clock.
    void stepped(raft::Update& update);
    void applied(const std::vector<raft::Entry>& entries, std::vector<Bytes> replies);
    void schedule_work();
    bool disk_keeps_up();
    bool may_propose() const;
    void take_turn(Neighbours::Part part);
    void ask_core();
    void work();
    void persist();
    void flush_links();
    void on_tick(bool beat);

    // The leader and the members of the group.
    void follow_role();
    void note_leader();
    void follow(raft::Membership now);
    void publish_leadership();
    bool read_lease_holds() const;

    // The facts that metads say of themselves with each message.
    Sender own_sender(NodeId to) const;
    bool is_replaced(NodeId node) const;
    Status check_life(const Sender& sender);
    void heard(const Sender& sender);
    void unreachable(NodeId node);

    // The end of this metad's part, and of its disk's name.
    void fail(const Status& why);
    void fail_waiters(const Status& why);
    Status become_another();
    std::string trouble() const;

    Env env_;
    DriverOptions options_;
    std::unique_ptr<Storage> storage_;
    Group group_;
    OtherDisks others_;
    PeerLinks links_;
    DurableRaft raft_;
    Proposals proposals_;
    Reads reads_;
    MemberChanges changes_;
    SnapshotReceiver snapshots_;
    Compaction compaction_;
    Comparison comparison_;
    std::unique_ptr<Leadership> leadership_;

    Status failure_;
    bool running_ = false;
    bool ready_ = false;
    bool work_scheduled_ = false;
    std::vector<std::function<void(bool)>> leadership_changed_;
    Lifetime lifetime_;
    Nanos last_tick_ = 0;
    Nanos calls_until_ = 0;
    Nanos passed_on_at_ = 0;                       // what is remembered of the others' disks
    Nanos called_older_at_ = -kIntroductionHolds;  // when somebody took this disk for an older one
    Timer ticker_;
};

}  // namespace lumeofs::consensus

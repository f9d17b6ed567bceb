// SPDX-License-Identifier: Apache-2.0
// SnapshotSender: streams one pinned snapshot to one follower, piece after piece. The follower
// answers each with the offset that it wants next, so a lost connection, a repeat or a restart of
// the follower costs only what it does not have. A receiver that is stuck or gone is given up after
// a while, and the pinned snapshot with it.
// SnapshotSenders: all streams of one leadership, from the need of a follower on.
// single-thread: the loop.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <set>
#include <vector>

#include "common/base/lifetime.h"
#include "common/env/loop.h"
#include "common/rpc/peer.h"
#include "metad/consensus/durable_raft.h"
#include "metad/consensus/group.h"
#include "metad/consensus/peer_link.h"
#include "metad/consensus/raft_codec.h"

namespace lumeofs::consensus {

class SnapshotSender {
public:
    // `head` says all but the fields of a piece. `done` is called once, from a later task, unless
    // the sender is destroyed before. A read error of the pinned snapshot is reported like a lost
    // stream.
    SnapshotSender(Loop& loop,
                   PeerLinks& links,
                   std::shared_ptr<PinnedSnapshot> snapshot,
                   const SnapshotPieceHead& head,
                   std::function<void(bool delivered)> done);
    ~SnapshotSender();

    void start();
    LogIndex index() const { return head_.snapshot.index; }

private:
    void send_piece();
    void answered(RpcReply reply);
    void try_again();
    void end(bool delivered);

    Loop& loop_;
    PeerLinks& links_;
    std::shared_ptr<PinnedSnapshot> snapshot_;
    SnapshotPieceHead head_;
    std::function<void(bool)> done_;
    std::vector<uint64_t> chains_;  // [i] = chain before piece i
    int failures_ = 0;              // in a row
    Lifetime lifetime_;
    Timer retry_;
};

class SnapshotSenders {
public:
    SnapshotSenders(Loop& loop, DurableRaft& raft, const Group& group, PeerLinks& links)
        : loop_(loop), raft_(raft), group_(group), links_(links) {}

    void need(const raft::SnapshotNeed& need) { needs_.push_back(need); }
    // The follower says that it has lost its state, which the core does not know: to that it is a
    // follower like any other. False: it is being served.
    bool offer(NodeId follower, LogIndex floor);
    bool waiting() const { return !needs_.empty(); }
    // Begins to pin a state for all that wait, and to send it then.
    void start();
    void stop(NodeId follower) { streams_.erase(follower); }

    bool sends_to(NodeId follower) const { return streams_.contains(follower); }
    LogIndex lowest_index() const;
    // It was sent a snapshot in this term and still responds.
    bool catches_up(NodeId follower) const;
    // Additional log to keep for such followers. If the link is faster than the changes, less than
    // a snapshot's size accumulates during the transfer.
    uint64_t extra_log_bytes() const;

private:
    void pinned(const raft::SnapshotNeed& need);
    void ended(NodeId follower, LogIndex index, bool delivered);

    Loop& loop_;
    DurableRaft& raft_;
    const Group& group_;
    PeerLinks& links_;
    std::vector<raft::SnapshotNeed> needs_;
    std::set<NodeId> pinning_for_;  // a checkpoint goes before their snapshot
    std::map<NodeId, std::unique_ptr<SnapshotSender>> streams_;
    std::map<NodeId, uint64_t> snapshot_bytes_;  // the last one for each follower
    uint64_t last_stream_ = 0;
    Lifetime lifetime_;
};

}  // namespace lumeofs::consensus

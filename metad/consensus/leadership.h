// SPDX-License-Identifier: Apache-2.0
// Leadership: all that a metad has only while the Raft core leads a term: when a quorum was heard,
// which followers are told first, the snapshots on their way. It is made when the core begins to
// lead, which is before anybody is served, and goes with the term.
// single-thread: the loop.
#pragma once

#include <map>

#include "common/env/loop.h"
#include "metad/consensus/ask_first.h"
#include "metad/consensus/durable_raft.h"
#include "metad/consensus/group.h"
#include "metad/consensus/peer_link.h"
#include "metad/consensus/snapshot_sender.h"

namespace lumeofs::consensus {

class Leadership {
public:
    Leadership(Loop& loop, DurableRaft& raft, const Group& group, PeerLinks& links);

    // After each step of the core.
    void follow(const raft::Update& update);

    const Term term;
    SnapshotSenders snapshots;

    // The boot time at which the newest contact round that a quorum has answered was SENT; -1: no
    // such round, or the lease was given up. Leases of others count from there [26].
    Nanos quorum_contact() const { return quorum_contact_; }

    void tick();
    // A follower whose log ends here lacks entries that were committed several seconds ago.
    bool is_behind(LogIndex match) const { return match < due_; }
    LogIndex inherited() const { return inherited_; }  // applied when this leadership began

    // Sends what waits for the others, first to those that were the fastest (ask_first.h).
    void flush();
    // Until as many as a quorum needs beside this node have shown that they are fast.
    void ask_all();
    void answered(NodeId node, LogIndex index);
    void unreachable(NodeId node);

private:
    Loop& loop_;
    DurableRaft& raft_;
    const Group& group_;
    PeerLinks& links_;
    std::map<uint64_t, Nanos> rounds_;  // contact round -> boot time at which it was sent
    Nanos quorum_contact_ = -1;
    AskFirst ask_first_;
    LogIndex inherited_;
    LogIndex due_, due_next_;  // the last two samples of the applied index
    Nanos sampled_at_ = 0;
    LogIndex held_back_;  // the newest entry when entries began to wait for later_
    // Runs while entries wait for followers that are not asked first. If the leadership ends
    // before, they leave with the driver's next work.
    Timer later_;
};

}  // namespace lumeofs::consensus

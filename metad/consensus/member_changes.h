// SPDX-License-Identifier: Apache-2.0
// MemberChanges: how metads come into the group and leave it. A new group is founded (founding.h),
// a learner becomes a voter as soon as it has caught up, and people order the rest: a disk that was
// replaced is taken in, a group of which one disk is left goes on from that one.
//
// The core takes one change at a time. A change that it refuses is tried again: by the next work of
// the driver, at the next tick, or by the asker.
// single-thread: the loop.
#pragma once

#include <functional>
#include <string>
#include <vector>

#include "metad/consensus/durable_raft.h"
#include "metad/consensus/group.h"
#include "metad/consensus/peer_link.h"
#include "metad/consensus/proposals.h"

namespace lumeofs::consensus {

class MemberChanges {
public:
    using Answer = std::function<void(Result<std::string>)>;  // a sentence for people

    // `is_gone` is set for a volume: see DriverOptions.
    MemberChanges(const Loop& loop,
                  DurableRaft& raft,
                  const Group& group,
                  Proposals& proposals,
                  bool may_found,
                  std::function<bool(NodeId)> is_gone)
        : loop_(loop),
          raft_(raft),
          group_(group),
          proposals_(proposals),
          may_found_(may_found),
          is_gone_(std::move(is_gone)) {}

    // A metad without a log, or that is no member any more, says so to all, again and again: else
    // nobody could take it in. Troubles that only people can mend stand in the log.
    void introduce(PeerLinks& links);
    void try_to_found();
    // A founder that has its log was heard of: this metad without one founds no other group.
    Status know_cluster(const Sender& sender);
    // Every learner but a standby is on its way to be a voter.
    void care_for_learners();
    // A leader puts new addresses into the log: its own, and those at which it reaches the others.
    void record_addresses(const PeerLinks& links, const std::string& own_address);

    void change(const raft::MembershipProposed& change, std::function<void(Status)> done);
    // See GroupOrder. take_in() waits a moment for the disk that `node` has now; the rest goes by
    // itself, over any number of leaders. `role` counts for a node that is no member yet.
    void take_in(NodeId node, raft::MemberRole role, Answer done);
    void promote(NodeId node, const Answer& done);
    // Those who answer must be a majority of the voters that are left.
    Status may_remove(NodeId node) const;
    void remove(NodeId node, const Answer& done);
    void recover(const GroupOrder& order, const Answer& done);
    // Now and then: readmissions wait a moment for the disk that they are about.
    void answer_readmissions();
    void fail_readmissions(const Status& why);

private:
    struct Readmission {
        NodeId node;
        raft::MemberRole role;
        Nanos asked_at = 0;
        Answer done;
    };
    Errc propose(const raft::MembershipProposed& change, ProposeDone done);
    bool readmitted(const Readmission& asked);

    const Loop& loop_;
    DurableRaft& raft_;
    const Group& group_;
    Proposals& proposals_;
    const bool may_found_;
    const std::function<bool(NodeId)> is_gone_;
    std::vector<Readmission> readmissions_;
    Nanos introduced_at_ = 0;
    std::string told_;  // what the log said last of Group::needs_people()
};

}  // namespace lumeofs::consensus

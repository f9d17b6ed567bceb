// SPDX-License-Identifier: Apache-2.0
// Group: who belongs to the group by the newest membership in the log, who is there by what each
// metad last said of itself, and where the two differ. Only questions: what is done about the
// answers stands in member_changes.h.
// single-thread: the loop.
#pragma once

#include <map>
#include <string>
#include <vector>

#include "common/env/loop.h"
#include "metad/consensus/identity.h"
#include "metad/consensus/raft_codec.h"

namespace lumeofs::consensus {

// The last introduction of another metad.
struct Introduction {
    raft::Uuid disk;
    raft::Uuid cluster;   // without a log: one that it knows; 0 = of none
    uint64_t peers = 0;   // without a log: checksum of its list of peers
    bool member = false;  // its log names its disk
    bool disk_full = false;
    bool lacks_state = false;  // it cannot serve
    LogIndex last;             // of its log
    Term last_term;            // of that entry, if it is no member
    Finding found;             // when it compared its state last
    std::string address;
    Nanos at = 0;           // when
    bool detached = false;  // from group 0
    bool cannot_accept = false;
};
using Introductions = std::map<NodeId, Introduction>;

inline constexpr Nanos kIntroduceEvery = 200 * kMillisecond;
inline constexpr Nanos kIntroductionHolds = 1 * kSecond;

std::string readmit_command(NodeId node);  // for people

class Group {
public:
    // `own` is this disk, and outlives this object; `peers`: the first members by
    // configuration, sorted by id.
    Group(const Loop& loop, const Identity& own, const std::vector<raft::Member>& peers)
        : loop_(loop), own_(own), peers_(peers), since_(loop.now()) {}

    void set_membership(raft::Membership now) {
        membership_ = std::move(now);
        is_taken_out_ = is_taken_out_ && !is_member();
    }
    // A leader has said so. The entry that removes a member does not reach it.
    void note_taken_out() { is_taken_out_ = true; }
    const raft::Membership& membership() const { return membership_; }
    const raft::Member* find(NodeId node) const { return membership_.find(node); }
    bool has_log() const { return !membership_.members.empty(); }
    // Those to be connected with.
    const std::vector<raft::Member>& members() const {
        return has_log() ? membership_.members : peers_;
    }
    const std::vector<raft::Member>& peers() const { return peers_; }
    uint64_t checksum_of_peers() const;  // never 0
    const Identity& own() const { return own_; }
    // A cluster that is being founded serves nobody before all its first members vote (founding.h).
    const raft::Member* awaited() const;

    // True: the metad has another disk than when it was heard last.
    bool introduced(const Sender& sender);
    void forget(NodeId node) { heard_.erase(node); }
    // Null: not heard for so long.
    const Introduction* heard(NodeId node, Nanos within = INT64_MAX) const;
    const Introductions& all_heard() const { return heard_; }

    // This disk is a member.
    bool is_member() const;
    bool is_standby(NodeId node) const;
    // The member itself, with the disk that the group knows, was heard a moment ago. A leader
    // counts only responses to its own messages: a member may be able to send but not receive.
    bool answers(const raft::Member& member) const;
    Nanos silent_for(const raft::Member& member) const;
    // It keeps sending, but has stopped responding to this leader.
    bool only_sends(const raft::Member& member) const;
    // Call when the role or the membership changes.
    void expect_responses(bool leads);
    void responded(const Sender& sender);
    bool came_back_empty(const raft::Member& member) const;
    // Those that have a vote by their own log, which may know a newer group than this one.
    std::vector<NodeId> other_members() const;

    void set_disk_full(bool full) { disk_full_ = full; }
    bool disk_full(NodeId node) const;
    // This metad counts as unable to accept connections for so long, or longer if it did already.
    void note_cannot_accept(Nanos duration);
    bool cannot_accept(NodeId node) const;
    // The voters whose disks have room are a majority.
    bool has_room() const;
    // The metad to lead in the place of this one: the furthest voter that is there, has a state
    // and, if asked for, room on its disk and for connections. 0: nobody.
    NodeId successor(const std::vector<raft::FollowerStatus>& followers, bool with_room) const;

    // For people: who was not heard for so long; what only they can mend, "" if there is nothing;
    // why there is no leader.
    std::string silent(Nanos within) const;
    std::string needs_people() const;
    std::string no_leader() const;
    Nanos since() const { return since_; }

private:
    const Loop& loop_;
    const Identity& own_;
    std::vector<raft::Member> peers_;
    Nanos since_;  // the start of this metad
    raft::Membership membership_;
    bool is_taken_out_ = false;
    Introductions heard_;
    // Of a leader: each member's last response, or when one was first expected.
    std::map<std::pair<NodeId, raft::Uuid>, Nanos> responded_at_;
    bool disk_full_ = false;
    Nanos cannot_accept_until_ = INT64_MIN;
};

}  // namespace lumeofs::consensus

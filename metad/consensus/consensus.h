// SPDX-License-Identifier: Apache-2.0
// Consensus: a group of metads that applies the same commands in the same order.
// This is all that the services know of Raft.
// single-thread: the metad loop.
#pragma once

#include <functional>
#include <string>
#include <vector>

#include "common/base/bytes.h"
#include "common/base/ids.h"
#include "common/base/limits.h"
#include "common/base/result.h"
#include "metad/consensus/figures.h"

namespace lumeofs {

enum class RaftRole : uint8_t { follower, candidate, leader, learner };

struct ConsensusStatus {
    RaftRole role = RaftRole::follower;
    Term term, last_term;
    NodeId leader;                          // 0 = unknown
    LogIndex last, commit, applied, first;  // of the log kept
    struct Member {
        NodeId node;
        std::string address;
        bool learner = false;
        bool standby = false;          // a learner that is to stay one
        std::string disk;              // that the group knows
        bool came_back_empty = false;  // the node has another disk now
        bool disk_full = false;
        bool serves = true;  // leader only: it has answered the last heartbeats, and is not behind
        LogIndex match;      // leader only
        Nanos silent_for = 0;     // leader only: since it responded
        bool only_sends = false;  // leader only: it is heard, but does not respond
        bool behind = false;  // leader only: it lacks its database, or entries that are seconds old
        bool detached = false;  // leader of a volume only: it knows no leader of group 0
    };
    std::vector<Member> members;
    uint64_t log_bytes = 0;
    std::string trouble;  // "" or what keeps it from working, for people
};

// People's questions and orders to the group.
struct GroupOrder {
    enum Kind : uint8_t {
        take_in,      // a new metad, or one with another disk; it votes when it has caught up
        add_standby,  // a new metad that gets everything, and no vote
        promote,
        remove,
        recover,   // `node`, this one, goes on alone: all other members have lost their disks
        transfer,  // of the leadership; node 0: to whoever can lead best
        compact,   // the log of this metad
    };
    Kind kind;
    NodeId node = {};
    std::vector<NodeId> without_replica = {};  // to recover a volume: they have just said so
};
using GroupAnswer = std::function<void(Result<std::string>)>;  // a sentence for people

class Consensus {
public:
    virtual ~Consensus() = default;

    // Appends `command`; `done` gets what apply returned for it. Errors: not_leader (it was surely
    // not appended, or it may or may not be applied later: the caller's client repeats it in its
    // slot), busy (bounded queue is full).
    virtual void propose(Bytes command, std::function<void(Result<Bytes>)> done) = 0;
    // Calls `done` with ok once everything that was answered anywhere before this call is applied
    // here, or with not_leader / unavailable. At once, from inside the call, while the lease of the
    // leader holds; else by a batched ReadIndex.
    virtual void read_barrier(std::function<void(Status)> done) = 0;

    // Leader of the current term whose first entry is applied here.
    virtual bool is_ready_leader() const = 0;
    virtual Term term() const = 0;
    virtual NodeId leader() const = 0;  // 0 = unknown
    virtual std::string leader_address() const = 0;
    // Boot time at which the newest heartbeat round was SENT that a quorum has answered, as leader
    // of the current term; -1 if none. Leases given to others count from there at the earliest
    // [26].
    virtual Nanos quorum_contact() const = 0;
    virtual ConsensusStatus status() const = 0;
    // False: so many members' disks are full that the rest is no majority. Filling them
    // further stops the group.
    virtual bool has_room() const { return true; }
    // Called on the loop when is_ready_leader() turns true or false.
    virtual void on_leadership(std::function<void(bool ready_leader)> changed) = 0;
    // Asking again is harmless. `done` may come from inside the call.
    virtual void order(const GroupOrder& /*order*/, GroupAnswer done) { done(Status(Errc::nosys)); }
    const ConsensusFigures& figures() const { return figures_; }

protected:
    ConsensusFigures figures_;
};

}  // namespace lumeofs

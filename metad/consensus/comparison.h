// SPDX-License-Identifier: Apache-2.0
// Whether all metads have the same state: a lost write leaves an older page with a good checksum,
// and a mistake in apply could make the states differ; neither shows itself.
//
// Every few seconds the leader appends an entry (EntryKind::compare) that names a place in the
// state. Each metad that applies it takes the digest of some rows from there on: all do so at the
// same index, so equal states give equal digests (I4). Each metad says with its messages what it
// found last, and the leader counts:
//
//   a majority found the same   that is right: the leader says so, and goes on behind these rows
//   one found something else    it sets its state aside and stops; at its next start the leader
//                               sends it another (durable_raft.h). Its log and its vote are good
//   it is the leader itself     it serves nobody from then on, hands over, and does the same
//   two differ, one is away     nobody can say who is right: both go on, `status` says so, and the
//                               same rows are compared until there is a majority. If the third one
//                               needs a state first, it gets the leader's, which then is right
//   one was away or behind      it is compared from now on; what it missed, in the next round
//   one is of another release   the entry says how the leader reads its state: who reads his in
//                               another way finds nothing, and counts as one that is away
//
// A new leader begins where the last comparison that it has applied began. In a long round,
// the next step follows as soon as all voters have reported, using at most a fiftieth of the
// leader's time. The next round begins an hour after its end.
// single-thread: the loop.
#pragma once

#include <functional>
#include <map>
#include <optional>
#include <set>
#include <string>

#include "metad/consensus/durable_raft.h"
#include "metad/consensus/group.h"

namespace lumeofs::consensus {

inline constexpr Nanos kCompareEvery = 2 * kSecond;
// A small state is compared by one entry: an idle cluster is to be quiet.
inline constexpr Nanos kCompareRoundEvery = 3600 * kSecond;

inline constexpr const char* kStatesInDoubt =
    "the databases of the metads differ, and no majority agrees: start the offline metads";

struct Verdict {
    std::optional<Finding> right;  // of a majority
    bool doubt = false;            // there are two answers, and no majority for one
};
// `findings`: of the voters that have answered, of whatever entry; `voters`: how many there are.
using Findings = std::map<NodeId, Finding>;
Verdict judge(LogIndex index, const Findings& findings, size_t voters);

// One metad's part in it.
class Comparison {
public:
    // The pauses between comparisons and between rounds; `every` 0: never. `differs` is called when
    // the state of this metad turns out to be wrong: nobody may be served any more.
    Comparison(const Loop& loop,
               DurableRaft& raft,
               const Group& group,
               Nanos every,
               Nanos round_every,
               std::function<void()> differs);

    // The state is as it was after this entry.
    void compare(const raft::Entry& entry);
    // The last finding, and what a majority found then, if this metad knows.
    const Finding& found() const { return found_; }
    const Finding& right() const { return right_; }
    // The leader says what is right, maybe of another entry.
    void check(const Finding& right);
    // `ready`: this metad leads and serves. `groups` share the time for comparisons.
    void tick(bool ready, size_t groups);

    bool state_is_wrong() const { return wrong_since_ >= 0; }
    std::string trouble() const;  // for people; of a leader

private:
    Findings findings() const;  // of the voters that answer
    void count();
    void preload_next();
    Nanos pause(size_t groups) const;
    void found_wrong();

    const Loop& loop_;
    DurableRaft& raft_;
    const Group& group_;
    Nanos every_, round_every_;
    std::function<void()> differs_;
    Finding found_, right_;
    Bytes place_, next_;  // where the last one began, and where it ended
    Nanos asked_at_ = 0;
    Nanos took_ = 0;           // the last step
    uint64_t steps_ = 0;       // of this round
    Nanos wrong_since_ = -1;   // this metad's state is not that of a majority
    bool is_pending_ = false;  // a step is proposed but not applied
    bool doubt_ = false;
    Lifetime loading_ = Lifetime::inactive();  // the rows of the next step come from the disk
    std::set<NodeId> others_wrong_;            // whose state does not agree, until it was mended
};

}  // namespace lumeofs::consensus

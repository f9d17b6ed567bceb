// SPDX-License-Identifier: Apache-2.0
// A metad's memory of the disks of the others. It finds out a disk that was put back to an older
// state (a backup, the snapshot of a machine), or whose syncs lied: such a disk has forgotten its
// promises, and must have no vote.
//
// Each start of a metad is a new *life* of its disk, and it says what the disk had when that life
// began. That is too little if another metad remembers
//   a life that is not before this one     it was started since the older state was made
//   a later term                           it may have voted in that
//   an entry that is not in its log        it was committed, and this disk had acknowledged it
// A term never falls, and what is committed is never cut off a log, so a good disk is never taken
// for an older one. That needs names that never come back: a disk that was replaced may be found
// again and be taken in, as of old, and somebody remembers it as it was later. So a leader tells it
// that its name is over (no_life_after), it takes a new one, and only then it is taken in.
//
// Who only follows hears nothing of the others' logs, and may be the only one left to ask. So an
// introduction carries all that its sender remembers, and a leader introduces itself now and then.
//
// The memory is written to the file `others` when a life is new, and every kRememberEvery while
// there is other news: so it survives a restart of all. Seven u64 for each metad: node, disk (high,
// low), life (high, low), term, entry; at the end the u64 XXH3-64 of all of them.
//
// One message may be damaged or forged. So a metad believes a new life of a known disk when it
// hears of it twice, and remembers no term and no entry that it does not know itself. Likewise a
// disk takes itself for an older one when it is told so twice.
//
// Not found: an older state that is younger than a minute if all metads were off; one that only
// metads know of that are off, emptied or put back themselves; a machine that is put back with its
// memory, in the middle of a life, until its next start.
// single-thread: the loop.
#pragma once

#include <map>
#include <string>
#include <utility>
#include <vector>

#include "common/base/limits.h"
#include "common/env/file_system.h"
#include "metad/consensus/identity.h"
#include "metad/raft/raft_node.h"

namespace lumeofs::consensus {

struct LogQueue;

// A disk, at the beginning of a life or as another metad remembers it.
struct Witness {
    Uuid disk;
    Uuid life;
    Term term;       // the newest that it was seen in
    LogIndex entry;  // the newest that it had, of those that are committed
    bool operator==(const Witness&) const = default;
};
using Witnesses = std::map<NodeId, Witness>;

// Together less than the minute that docs/GUARANTEES.md names.
inline constexpr Nanos kRememberEvery = 50 * kSecond;
inline constexpr Nanos kPassOnEvery = 5 * kSecond;

// `start`: what the disk had when its present life began.
bool went_back(const Witness& start, const Witness& remembered);
// The answer for a disk that was replaced for good: whatever it has, it lacks this life.
Witness no_life_after(const Uuid& disk);

// A missing file is an empty memory; a damaged one too, with a line in the log: it only makes
// others find out less.
Witnesses load_witnesses(FileSystem& fs, const std::string& path);
Status save_witnesses(FileSystem& fs, const std::string& path, const Witnesses& witnesses);

// The memory of one metad.
class OtherDisks {
public:
    OtherDisks(FileSystem& fs, std::string path);

    const Witness* find(NodeId node) const;  // null: nothing is remembered
    Witnesses members(const raft::Membership& membership) const;
    // False: its disk says for the first time that it has begun a new life.
    bool believes(NodeId node, const Witness& said);
    // Messages came from a disk that is in order: what it has promised by now. `start`: as its
    // present life began; `stable`: up to where its log is on it; `term`: our own.
    void learn(NodeId node,
               const Witness& start,
               LogIndex stable,
               const std::vector<raft::Message>& messages,
               Term term);
    // The memory of another metad.
    void learn_from(const Witnesses& others, const raft::NodeStatus& core);
    // Committed entries that others have: a leader knows it of those that follow it, these know it
    // of the leader, whose log has all that is committed.
    void learn_entries(const raft::NodeStatus& core);
    // Queues the file if it is due. Volumes share the queue and often fall due together, so they
    // take turns: a commit waits for at most one of these files.
    void save(Nanos now, LogQueue& queue);

private:
    FileSystem& fs_;
    std::string path_;
    Witnesses known_, saved_;
    std::map<NodeId, Uuid> new_lives_;  // heard of once
    Nanos saved_at_ = 0;
    std::pair<Term, LogIndex> leader_stable_;  // of the leader of that term
};

}  // namespace lumeofs::consensus

// SPDX-License-Identifier: Apache-2.0
// Compaction: cuts the Raft log when it has grown long.
//
// The log is cut only below the applied index of the last completed checkpoint [12], which takes
// its time, and not away from followers that are near: one that is being filled goes on with the
// entries after its snapshot, and one that is a few messages behind must not need one.
// single-thread: the loop.
#pragma once

#include <functional>
#include <optional>

#include "common/base/lifetime.h"
#include "metad/consensus/durable_raft.h"
#include "metad/consensus/snapshot_sender.h"

namespace lumeofs::consensus {

class Compaction {
public:
    // `ready`: a checkpoint is done, and cut() has something to do. Beyond `bytes_max` a log is
    // long; of a cut one the newest `bytes_kept` stay for laggards.
    Compaction(DurableRaft& raft,
               uint64_t bytes_max,
               uint64_t bytes_kept,
               std::function<void()> ready);

    // Begins a checkpoint unless one runs. With `everything` nothing is kept for laggards.
    // `then` is called after the next cut.
    void start(bool everything, std::function<void()> then = {});
    void start_if_long();
    // `senders`: of this metad, if it leads. `copied`: backups want the entries behind it.
    void cut(const SnapshotSenders* senders, std::optional<LogIndex> copied);

private:
    struct Checkpoint {
        LogIndex index;  // all up to here is in the state machine's file
        uint64_t bytes_kept = 0;
    };
    LogIndex end_of_cut(const Checkpoint& done, const SnapshotSenders* senders) const;

    DurableRaft& raft_;
    uint64_t bytes_max_;
    uint64_t bytes_kept_;
    std::function<void()> ready_;
    uint64_t long_at_bytes_;
    bool running_ = false;
    std::optional<Checkpoint> done_;
    std::vector<std::function<void()>> waiting_;
    Lifetime lifetime_;
};

}  // namespace lumeofs::consensus

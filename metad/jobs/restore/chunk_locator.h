// SPDX-License-Identifier: Apache-2.0
// ChunkLocator: finds the chunks that restored metadata expects in the wrong place [18].
//
// Since the backup, a chunk may have been moved, encoded, deleted, or replaced by a copy-on-write.
// Invariant: after a restore, a file is readable if each of its chunks, or a successor of it, still
// exists on the online chunkds or in their trash.
//
// Clients wait for the first pass (chunk_search.h) and its review. While chunks are missing,
// another pass runs whenever a chunkd comes online or is removed. Records let the next leader
// continue.
// single-thread: the metad loop.
#pragma once

#include "metad/jobs/restore/chunk_search.h"

namespace lumeofs::metad {

class ChunkLocator {
public:
    using Relinked = std::function<void(const std::set<ChunkId>& newer)>;

    ChunkLocator(Asker& asker, const LeaderParts& parts, Relinked relinked)
        : asker_(asker), parts_(parts), leader_(parts.leader), relinked_(std::move(relinked)) {}

    void tick();                                         // every beat
    bool is_busy() const;                                // a pass is running or due
    bool awaits_nodes() const { return is_undecided_; }  // unknown chunks may yet be relinked
    // False once all chunks are found.
    bool is_after_restore_point(ChunkId id) const;
    // The review has saved its findings: withdraws the records that the passes have settled.
    void finish();

private:
    using Nodes = std::map<NodeId, Incarnation>;  // those that are online or removed

    Nodes settled_nodes() const;
    void ended(const ChunkSearch::Outcome& outcome);
    void end_first_search();
    void withdraw(const RecordChange& erasure);

    Asker& asker_;
    const LeaderParts parts_;
    Leader& leader_;
    const Relinked relinked_;
    std::shared_ptr<ChunkSearch> search_;
    std::optional<Nodes> searched_;
    bool is_undecided_ = false;
    bool has_searched_ = false, found_all_ = false;
    bool had_nodes_ = false;  // when the pass began
    Nanos start_at_ = 0;      // of the pass that is due; 0: none is
};

}  // namespace lumeofs::metad

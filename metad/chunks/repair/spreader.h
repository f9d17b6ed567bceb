// SPDX-License-Identifier: Apache-2.0
// Spreader: finds chunks whose replicas or shards share a zone or host needlessly, and moves them.
//
// A pass reads the index of such chunks (metad/namespace/placement/crowding_index.h), one page per
// call, so a volume that is well spread costs nothing.
// Passes repeat until one moves nothing, and resume after a change of the available servers. If
// chunks were left, created, deleted or copied, they also resume after a rest.
//
// A moved chunk may stop sharing blocks with its other versions. Unless an operator asks for it,
// versions that only snapshots hold therefore stay, and targets keep 30% of their space free.
// single-thread: the metad loop.
#pragma once

#include <array>
#include <functional>

#include "metad/chunks/state/chunk_scan.h"
#include "metad/chunks/state/chunkds.h"
#include "metad/placement/spread.h"

namespace lumeofs::metad {

class Spreader {
public:
    // Returns false if the repair budget is used up: the pass then waits at this chunk.
    using Move = std::function<bool(const ChunkRow& row, NodeId from, NodeId to)>;

    explicit Spreader(Chunkds& chunkds) : chunkds_(chunkds) {}

    // While more urgent work runs, `may_move` is false and chunks are only counted.
    void step(const Move& move, bool may_move);
    // Lifts the limits on space, until a pass finds nothing to move.
    void move_everything() { is_unlimited_ = true; }
    bool is_unlimited() const { return is_unlimited_; }
    void restore_limits() { is_unlimited_ = false; }
    bool is_running() const { return is_running_; }
    // At least so many, as of the last pass or the current one.
    uint64_t crowded() const { return std::max(crowded_, found_); }
    // Erasure-coded chunks with more shards in one zone than parity shards.
    uint64_t exposed() const { return index_.exposed; }

private:
    void follow_index();
    void note_activity();
    bool is_due(const std::vector<Candidate>& targets);

    Chunkds& chunkds_;
    LeaderCore& leader_ = chunkds_.leader;
    FailureDomains domains_;
    std::vector<NodeId> targets_;
    CrowdingSummary index_;  // as of the last step
    ChunkScan scan_;
    bool is_running_ = false;
    bool is_unlimited_ = false;
    bool has_changed_ = true;  // since the last pass began
    bool was_active_ = false;  // likewise
    std::array<uint64_t, 5> activity_ = {};
    Nanos begun_at_ = leader_.since, ended_at_ = leader_.since;
    uint64_t crowded_ = 0, found_ = 0;
};

}  // namespace lumeofs::metad

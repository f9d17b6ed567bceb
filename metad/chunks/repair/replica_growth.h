// SPDX-License-Identifier: Apache-2.0
// ReplicaGrowth: brings a group to its goal for default_replicas and min_write_replicas. The goal
// comes from `lumeofs config set`, or from the files of a cluster that was founded with one replica
// (`grow_replicas`). Each leader goes on from the state:
//   1. Either number falls at once. default_replicas rises as far as chunkds are online.
//   2. A pass over the chunk table makes the older chunks want the new number. Repair adds
//      replicas, and the mover removes surplus ones. A record has its position.
//      That is erased before the goal changes, because the old goal may return.
//   3. min_write_replicas rises last, when no chunk has fewer members: so no write waits for it.
//
// Invariant: only a setting lowers a number. A cluster that loses chunkds is degraded, not smaller.
// single-thread: the metad loop.
#pragma once

#include "metad/chunks/repair/chunk_policies.h"
#include "metad/chunks/state/chunk_scan.h"
#include "metad/chunks/state/chunkds.h"

namespace lumeofs::metad {

class ReplicaGrowth {
public:
    ReplicaGrowth(Chunkds& chunkds, const ChunkPolicies& policies)
        : chunkds_(chunkds), policies_(policies) {}

    void go_on();  // often
    // Every chunk is to want at least so many replicas, whatever its policy says.
    uint32_t floor() const { return floor_; }

private:
    void change(uint32_t replicas, uint32_t least);
    void store(const RecordChange& change);
    void save_position();
    bool adjust_page();
    bool has_chunk_below(uint32_t members) const;

    Chunkds& chunkds_;
    LeaderCore& leader_ = chunkds_.leader;
    const ChunkPolicies& policies_;
    bool is_proposing_ = false;
    uint32_t usual_ = 0, floor_ = 0;  // the numbers of the current pass
    bool has_passed_ = false;
    ChunkScan scan_;
    Nanos saves_at_ = 0;
};

}  // namespace lumeofs::metad

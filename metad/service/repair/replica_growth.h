// SPDX-License-Identifier: Apache-2.0
// ReplicaGrowth: with `grow_replicas` a cluster is founded with one copy of each chunk, and comes
// to its configured numbers as chunkds come. Each leader goes on from the state:
//   1. default_replicas rises to the number of chunkds that are online. New chunks want so many.
//   2. A pass over the chunk table makes the older chunks want as many. Repair fills them.
//   3. min_write_replicas rises last, when no chunk has fewer members: so no write waits for it.
//
// Invariant: neither number falls. A cluster that loses chunkds is degraded, and not smaller.
// single-thread: the metad loop.
#pragma once

#include "metad/service/leader/leader.h"

namespace lumeofs::metad {

class ReplicaGrowth {
public:
    explicit ReplicaGrowth(Leader& leader) : leader_(leader) {}

    void go_on();  // often

private:
    void raise(uint32_t replicas, uint32_t least);
    void raise_page();
    bool has_chunk_below(uint32_t members) const;

    Leader& leader_;
    bool is_proposing_ = false;
    uint32_t passed_for_ = 1;  // all chunks want so many, or what their policy says
    ChunkId cursor_;
};

}  // namespace lumeofs::metad

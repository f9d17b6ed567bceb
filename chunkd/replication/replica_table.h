// SPDX-License-Identifier: Apache-2.0
// ReplicaTable: the chunks of a node that are in use, each with its state machine.
//
// A chunk is loaded from the store at its first use, and forgotten when nobody would miss it in
// memory. It is still in the store then; only the settlement of a primary is done again at its next
// use. Those that wait for something get tick().
// single-thread: the chunkd loop.
#pragma once

#include <functional>
#include <memory>
#include <set>
#include <unordered_map>
#include <vector>

#include "chunkd/replication/removed_chunks.h"
#include "chunkd/replication/roles/chunk_replica.h"

namespace lumeofs::replication {

class ReplicaTable {
public:
    using Replica = std::shared_ptr<ChunkReplica>;

    ReplicaTable(ReplicaHost& host, size_t idle_max)
        : host_(host), idle_max_(idle_max), timer_(host.loop()) {}
    ~ReplicaTable() { clear(); }

    void open() { open_ = true; }
    // Answers everything that waits with shutting_down; nothing is loaded any more.
    void clear();

    Result<Replica> get(ChunkId chunk);
    Replica find(ChunkId chunk) const;  // null if not loaded
    std::vector<Replica> all() const;   // ascending
    size_t size() const { return replicas_.size(); }
    bool any_active(const std::function<bool(const ChunkReplica&)>& is) const;

    void forget(ChunkId chunk, Errc why);
    // A late message of a primary must not make it again under this epoch or an older one.
    void note_removed(ChunkId chunk, Epoch epoch) { removed_.add(chunk, epoch); }
    bool was_removed(ChunkId chunk, Epoch epoch) const { return removed_.covers(chunk, epoch); }

    void wake(ChunkId chunk);
    // To be loaded, and so settled where we lead, a few at a time.
    void settle_later(const std::vector<ChunkId>& chunks);

private:
    void sweep();
    void tick();
    void rest_joiner(ChunkId chunk);
    void settle(ChunkId chunk);
    void settle_some();
    void start_timer();

    ReplicaHost& host_;
    const size_t idle_max_;
    bool open_ = false;
    std::unordered_map<ChunkId, Replica> replicas_;  // looked up only; never walked in its order
    std::set<ChunkId> loaded_;                       // its keys, in an order that repeats
    std::set<ChunkId> active_;                       // get tick()
    std::set<ChunkId> resting_joiners_;              // get it seldom
    std::set<ChunkId> background_;                   // to be loaded and settled
    RemovedChunks removed_;
    Nanos swept_at_ = 0;
    Timer timer_;
    Timer joiner_timer_{host_.loop()};
};

}  // namespace lumeofs::replication

// SPDX-License-Identifier: Apache-2.0
// Shards: all that this node does for coded chunks. It answers clients for any range of a stripe,
// gives and takes blocks of its own shards, and mends them: bad blocks, or a whole shard that metad
// wants here. One stripe has one mending at a time. encoder.h makes a stripe.
// single-thread: the chunkd loop.
#pragma once

#include <set>

#include "chunkd/replication/roles/client_requests.h"
#include "chunkd/replication/shards/stripe_reader.h"
#include "common/base/lifetime.h"

namespace lumeofs::replication {

using CountDone = std::function<void(const Result<uint32_t>& blocks)>;

struct ShardOrder {
    Stripe stripe;
    uint32_t shard = 0;
    store::Lineage lineage;
    std::vector<uint64_t> offline;  // holders that metad no longer waits for
    StorageClass storage_class = {};
};

// The shards of a family's chunks form a family of their own.
store::Lineage shard_lineage(const wire::OrderT& order);

class Shards {
public:
    Shards(ReplicaHost& host, store::ChunkStore& store) : host_(host), own_(store) {}

    bool has(ChunkId id) { return own_.shard(id).has_value(); }

    // --- clients
    void serve(const wire::ReadChunkT& request, const ChunkAnswer& answer);
    void serve(const wire::ChunkExtentsT& request, const ChunkAnswer& answer);
    // --- other chunkds
    void on_request(RpcRequest request);
    // The encoder's blocks; the table ends the shard.
    void put(const wire::ShardBlocksT& message, Buffer payload, const StatusDone& done);
    // --- metad, and the disks
    // This node is to have the shard, whole. `done` gets the blocks that were written for it.
    void mend(const ShardOrder& order, CountDone done);
    void heal(ChunkId id, const std::vector<uint32_t>& bad, StatusDone done);
    void remove(ChunkId id, const StatusDone& done);
    // Before a removal: the shard's new holder takes the blocks that it could not rebuild.
    void offer(const Stripe& stripe, const Task& done, int tries = 0);

    const Lifetime& lifetime() const { return lifetime_; }

private:
    static constexpr uint32_t kMendedAtOnce = 256;  // blocks

    struct Mending : ShardOrder {
        uint32_t step = kMendedAtOnce;  // halved to isolate a lost block
        uint32_t lost = 0;
        std::optional<uint32_t> next;  // block, if all of the shard is gone through
        std::set<uint32_t> bad;
        uint32_t written = 0;
        Status failure;
        std::vector<CountDone> waiting;
    };
    using MendingPtr = std::shared_ptr<Mending>;

    void append(const wire::ShardBlocksT& message,
                const Stripe& stripe,
                const Buffer& payload,
                const StatusDone& done);
    void skip_lost(const MendingPtr& job, const ShardRange& range);
    void take_offer(const wire::ShardBlocksT& message, const StatusDone& done);
    void make_way(const MendingPtr& job);
    void begin(const MendingPtr& job);
    void go_on(const MendingPtr& job);
    void heal_next(const MendingPtr& job);
    void mend_next(const MendingPtr& job);
    void mend_range(const MendingPtr& job, const ShardRange& range, const ShardSums& sums);
    void write(const MendingPtr& job, const store::BlockData& blocks, const StatusDone& done);
    bool has_already(const Mending& job, const ShardRange& range, const ShardSums& sums);
    void renew(const MendingPtr& job, const ShardRange& range, const StatusDone& done);
    void end(const MendingPtr& job, const Status& status);
    bool is_on(const MendingPtr& job) const;

    ReplicaHost& host_;
    ShardStore own_;
    StripeReader reader_{host_, own_};
    std::map<ChunkId, MendingPtr> mendings_;
    Lifetime lifetime_;
};

}  // namespace lumeofs::replication

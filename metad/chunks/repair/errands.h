// SPDX-License-Identifier: Apache-2.0
// What the planner and the shard keeper share: long orders that chunkds carry out once, and rests
// for what has failed. Both end with the leadership. single-thread: the metad loop.
#pragma once

#include <map>

#include "metad/chunks/state/chunkds.h"

namespace lumeofs::metad {

// An order to encode, to mend a shard or to measure. Its outcome comes with a heartbeat.
class Errand {
public:
    void give(Chunkds& chunkds,
              NodeId node,
              wire::OrderKind kind,
              const ChunkRow& row,
              const Stripe& stripe,
              uint32_t shard = 0);
    bool is(uint64_t order) const { return order == order_; }
    // No outcome is to be expected any more: the order is withdrawn.
    bool has_failed(Chunkds& chunkds);

private:
    NodeId node_;
    uint64_t order_ = 0;  // 0: not given yet
    Nanos since_ = 0;
};

// Each failure in a row doubles the time until the next try.
class Rests {
public:
    void failed(ChunkId id, Nanos now);
    void forget(ChunkId id) { rests_.erase(id); }
    bool has(ChunkId id, Nanos now) const;

private:
    struct Rest {
        Nanos length = 0, until = 0;
    };
    std::map<ChunkId, Rest> rests_;
};

// The nodes to which data may move.
std::vector<Candidate> move_targets(const Chunkds& chunkds);

template <typename Command>
void propose(LeaderCore& leader, Command command, std::function<void(bool changed)> done) {
    wire::CommandOpUnion op;
    op.Set(std::move(command));
    leader.propose(std::move(op), [done = std::move(done)](const Result<wire::MetaReplyT>& reply) {
        done(reply && reply->changes > 0);
    });
}

}  // namespace lumeofs::metad

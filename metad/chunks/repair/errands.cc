// SPDX-License-Identifier: Apache-2.0
#include "metad/chunks/repair/errands.h"
#include "metad/chunks/configs/families.h"

#include <algorithm>

namespace lumeofs::metad {

namespace {

constexpr Nanos kErrandPatience = 5 * kMinute;
constexpr Nanos kRestMax = 10 * kMinute;
constexpr size_t kRestsMax = 64 * 1024;

}  // namespace

void Errand::give(Chunkds& chunkds,
                  NodeId node,
                  wire::OrderKind kind,
                  const ChunkRow& row,
                  const Stripe& stripe,
                  uint32_t shard) {
    LiveNode& live = chunkds.nodes.at(node);
    node_ = node;
    since_ = chunkds.leader.loop.now();
    order_ =
        chunkds.order(live, kind, std::make_unique<wire::ChunkGrantT>(StateMachine::to_grant(row)));
    live.orders.at(order_).stripe = to_wire_ptr(stripe);
    live.orders.at(order_).shard = shard;
    live.orders.at(order_).shard_family = chunkds.leader.state.shard_family(row).value;
    if (kind == wire::OrderKind::encode) {
        const auto known =
            static_cast<uint32_t>(chunkds.leader.state.relatives(row, kNearRelatives).size());
        live.orders.at(order_).known_owners = known < kNearRelatives ? known + 1 : 0;
    }
    for (const NodeId holder : stripe.nodes) {
        if (chunkds.state_of(holder) == wire::NodeState::offline)
            live.orders.at(order_).offline.push_back(holder.value);
    }
}

// A node that is started again has no orders.
bool Errand::has_failed(Chunkds& chunkds) {
    if (order_ == 0) return false;
    auto& orders = chunkds.nodes.at(node_).orders;
    if (!chunkds.nodes.usable(node_) || chunkds.leader.loop.now() - since_ > kErrandPatience)
        orders.erase(order_);
    return !orders.contains(order_);
}

void Rests::failed(ChunkId id, Nanos now) {
    if (rests_.size() >= kRestsMax) rests_.erase(rests_.begin());
    Rest& rest = rests_[id];
    rest.length = std::clamp(2 * rest.length, kBeat, kRestMax);
    rest.until = now + rest.length;
}

bool Rests::has(ChunkId id, Nanos now) const {
    const auto rest = rests_.find(id);
    return rest != rests_.end() && now < rest->second.until;
}

std::vector<Candidate> move_targets(const Chunkds& chunkds) {
    std::vector<Candidate> all = chunkds.candidates();
    for (Candidate& one : all) {
        one.usable = one.usable && chunkds.nodes.heard(one.node) &&
                     !chunkds.leader.is_drained(one.node) && !chunkds.nodes.at(one.node).full &&
                     one.free_bytes >= 2 * kChunkSize;
    }
    return all;
}

}  // namespace lumeofs::metad

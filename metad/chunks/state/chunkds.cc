// SPDX-License-Identifier: Apache-2.0
#include "metad/chunks/state/chunkds.h"

#include <algorithm>
#include <utility>

#include "common/wire/codec.h"
#include "common/wire/method.h"

namespace lumeofs::metad {
namespace {

constexpr uint64_t kRoomyBytes = uint64_t{2} << 30;  // not filled before clients hear of it
constexpr uint64_t kNearlyFullBytes = kChunkSize;

}  // namespace

Chunkds::Chunkds(LeaderCore& leader_in)
    : leader(leader_in),
      listens_since(leader.since),
      nodes(leader.loop),
      pace(leader.config().get(setting::kRecoveryRate) * kMegabyte,
           leader.settings.joins_per_node,
           leader.cluster->copy_budget) {
    for (const NodeRow& row : leader.node_rows()) {
        if (row.role != static_cast<uint8_t>(Role::chunkd)) continue;
        LiveNode& live = nodes.enroll(row.id);
        live.incarnation = row.incarnation;
        live.disk_logs = parse_disk_logs(row.disk_logs);
        live.disk_logs_saved = leader.since;
        live.goodbye = row.state == static_cast<uint8_t>(wire::NodeState::maintenance);
        live.lease_until =
            leader.since + leader.settings.node_lease;  // the leader before us may have renewed it
    }
}

uint64_t Chunkds::order(LiveNode& node,
                        wire::OrderKind kind,
                        std::unique_ptr<wire::ChunkGrantT> grant,
                        NodeId about) {
    wire::OrderT order;
    order.number = ++last_order_;
    order.kind = kind;
    order.term = leader.term.value;
    order.node = about.value;
    order.grant = std::move(grant);
    node.orders.emplace(order.number, std::move(order));
    call_soon(node);
    return last_order_;
}

void Chunkds::order_fill(const ChunkRow& row) {
    LiveNode* primary = nodes.find(row.members[0]);
    if (!primary) return;
    for (auto it = primary->orders.begin(); it != primary->orders.end();) {
        const wire::OrderT& given = it->second;
        if (given.kind == wire::OrderKind::fill_joiner && given.grant->chunk == row.id.value) {
            if (given.grant->epoch == row.epoch.value && given.node == row.joiner.value) return;
            it = primary->orders.erase(it);  // of an older configuration
        } else {
            ++it;
        }
    }
    order(*primary,
          wire::OrderKind::fill_joiner,
          std::make_unique<wire::ChunkGrantT>(StateMachine::to_grant(row)),
          row.joiner);
}

void Chunkds::call_soon(LiveNode& node) {
    if (std::exchange(node.called, true)) return;
    leader.loop.at_end_of_batch(leader.guarded([this, id = node.node] { call(id); }));
}

void Chunkds::call_all() {
    for (const auto& [id, node] : nodes) call(id);
}

void Chunkds::call(NodeId id) {
    LiveNode* called = nodes.find(id);
    if (!called) return;
    called->called = false;
    if (!called->peer) return;
    wire::LeaderHelloT hello;
    hello.term = leader.term.value;
    hello.node = leader.settings.self.value;
    called->peer->push(static_cast<uint16_t>(Method::leader_hello),
                       wire::encode<wire::LeaderHello>(hello));
}

wire::NodeState Chunkds::state_of(NodeId id) const {
    const LiveNode* node = nodes.find(id);
    if (!node) return wire::NodeState::unknown;
    if (nodes.usable(id)) return wire::NodeState::online;
    if (leader.is_in_maintenance(id)) return wire::NodeState::maintenance;
    if (node->given_up || leader.is_removed(id)) return wire::NodeState::offline;
    if (leader.is_stopped()) return wire::NodeState::maintenance;
    const Nanos heard = std::max(node->last_beat, listens_since);
    const Nanos silent = leader.loop.now() - heard;
    if (node->goodbye && silent < leader.settings.maintenance) return wire::NodeState::maintenance;
    if (!node->goodbye && silent < leader.config().duration(setting::kNodeTimeout))
        return wire::NodeState::suspect;
    return wire::NodeState::offline;
}

bool Chunkds::expected_back(NodeId id) const {
    const wire::NodeState now = state_of(id);
    return now == wire::NodeState::suspect || now == wire::NodeState::maintenance;
}

bool Chunkds::is_roomy() const {
    const auto roomy = std::ranges::count_if(nodes, [now = leader.loop.now()](const auto& entry) {
        const LiveNode& node = entry.second;
        return node.is_usable(now) && !node.full &&
               node.free_bytes >= std::max(node.total_bytes / 20, kRoomyBytes);
    });
    return leader.consensus.has_room() &&
           roomy >= std::max(1u, leader.state.cluster().min_write_replicas);
}

std::vector<Candidate> Chunkds::candidates() const {
    const Nanos now = leader.loop.now();
    std::vector<Candidate> result;
    result.reserve(nodes.size());
    const auto here =
        static_cast<size_t>(std::count_if(nodes.begin(), nodes.end(), [now](const auto& node) {
            return node.second.is_usable(now);
        }));
    const auto is_cut_off = [&](NodeId id) {
        return here > 0 && complaints.is_cut_off(id, here - 1, now);
    };
    // A cut through the middle makes all of them look so; then any is better than none.
    const auto connected = std::count_if(nodes.begin(), nodes.end(), [&](const auto& node) {
        return node.second.is_usable(now) && !is_cut_off(node.first);
    });
    const bool choosy =
        connected >= static_cast<int64_t>(leader.state.cluster().min_write_replicas);
    const auto staying = std::count_if(nodes.begin(), nodes.end(), [&](const auto& node) {
        return node.second.is_usable(now) && !leader.is_drained(node.first) &&
               node.second.free_bytes >= kChunkSize;
    });
    const ClusterRow copies = leader.state.cluster();
    for (const NodeRow& row : leader.node_rows()) {
        if (!nodes.contains(row.id)) continue;
        const bool cut_off = choosy && is_cut_off(row.id);
        const bool leaving =
            row.state == static_cast<uint8_t>(wire::NodeState::removed) ||
            (staying >= copies.min_write_replicas && leader.is_decommissioning(row.id)) ||
            (staying >= copies.default_replicas && leader.is_in_maintenance(row.id));
        const LiveNode& node = nodes.at(row.id);
        // Its last disk has failed: that is no want of room, and it will not beat much longer.
        const bool diskless = node.last_beat != 0 && node.total_bytes == 0;
        const bool may_have_room = node.last_beat == 0 || node.free_bytes >= kChunkSize;
        // Whether it died or was stopped: a restart is waited for, not the end of a long
        // maintenance.
        const Nanos heard = std::max(node.last_beat, listens_since);
        const bool restarts =
            !node.is_usable(now) && now - heard < leader.config().duration(setting::kNodeTimeout);
        const bool is_shunned = node.slow || complaints.is_unreachable(row.id);
        result.push_back({row.id,
                          row.zone,
                          node.total_bytes,
                          node.free_bytes,
                          node.is_usable(now) && !leaving && !cut_off && !diskless,
                          restarts && !leaving && may_have_room,
                          !node.peer || !nodes.heard(row.id) || is_shunned,
                          row.host});
    }
    return result;
}

bool Chunkds::fence_in_force(uint64_t number) const {
    if (number == 0) return true;
    for (const auto& [id, node] : nodes) {
        if (node.acked_fence < number && nodes.may_serve(id)) return false;
    }
    return true;
}

// Offline chunkds make writes wait instead of failing, so they do not count as full.
bool Chunkds::is_nearly_full() const {
    uint32_t full = 0, with_room = 0;
    for (const auto& [id, node] : nodes) {
        if (nodes.usable(id))
            ++(node.full || node.free_bytes < kNearlyFullBytes ? full : with_room);
    }
    return !leader.consensus.has_room() ||
           (full > 0 && with_room < std::max(1U, leader.state.cluster().min_write_replicas));
}

}  // namespace lumeofs::metad

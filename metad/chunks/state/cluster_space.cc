// SPDX-License-Identifier: Apache-2.0
#include "metad/chunks/state/cluster_space.h"

#include "metad/chunks/state/shared_disks.h"
#include "metad/placement/capacity.h"

namespace lumeofs::metad {
namespace {

constexpr Nanos kReportDoubted = 3 * kSecond;
constexpr Nanos kFreeingAwaited = 10 * kSecond;
constexpr Nanos kWriteAwaits = 3 * kFreeingAwaited;
// A client repeats a query after 2, 4 and then every 8 seconds, and each try starts its own wait.
constexpr Nanos kFreeingAwaitedByQuery = 5 * kSecond;

uint64_t capacity_under(const Policy& policy, const std::vector<uint64_t>& bytes) {
    const size_t shards = policy.k + policy.m;
    if (policy.is_coded() && bytes.size() >= shards)
        return spread_capacity(bytes, shards) * policy.k;
    return spread_capacity(bytes, policy.final_replicas());
}

bool is_freeing(const LeaderCore& leader, const LiveNode& node) {
    return node.orders_of(wire::OrderKind::adopt) > 0 ||
           std::ranges::any_of(node.disks, &wire::DiskInfoT::counting) ||
           !leader.state.garbage_of_node(node.node, {}, 1).empty();
}

uint64_t used_by_all_nodes(const Chunkds& chunkds) {
    uint64_t used = 0;
    for (const auto& [id, node] : chunkds.nodes) used += node.used_bytes;
    return used;
}

bool awaits_progress(Chunkds& chunkds,
                     std::optional<SpacePressure::Freeing>& freeing,
                     Nanos patience) {
    bool is_pending =
        chunkds.leader.state.is_dropping_chunks() || chunkds.clients->has_closing_orphans();
    for (const auto& [id, node] : chunkds.nodes)
        is_pending = is_pending || (chunkds.nodes.usable(id) && is_freeing(chunkds.leader, node));
    const Nanos now = chunkds.leader.loop.now();
    const uint64_t used = used_by_all_nodes(chunkds);
    if (is_pending) chunkds.pressure.freed_at = now;
    if (!is_pending || (freeing && used + kChunkSize <= freeing->used_bytes)) {
        freeing.reset();
        return is_pending;
    }
    if (!freeing || now - freeing->seen_at > patience)
        freeing = SpacePressure::Freeing{now, now, used};
    freeing->seen_at = now;
    return now - freeing->progress_at < patience;
}

}  // namespace

// Writes go on with fewer replicas while enough nodes have space, so full nodes do not count.
ClusterSpace cluster_space(const Chunkds& chunkds, const Policy& policy, bool is_upper_bound) {
    std::vector<uint64_t> totals, rooms;
    uint64_t used = 0;
    SharedDisks shared;
    std::vector<std::pair<std::string, const LiveNode*>> counted;
    for (const NodeRow& row : chunkds.leader.node_rows()) {
        const LiveNode* node = chunkds.nodes.find(row.id);
        if (!node || node->total_bytes == 0 || chunkds.leader.is_removed(row.id)) continue;
        if (!is_upper_bound && chunkds.state_of(row.id) == wire::NodeState::offline) continue;
        used += node->used_bytes;
        if (chunkds.leader.is_decommissioning(row.id)) continue;
        shared.add(row.host, node->disks);
        counted.emplace_back(row.host, node);
    }
    for (const auto& [host, node] : counted) {
        const NodeSpace whole{node->total_bytes, node->free_bytes};
        const NodeSpace own = is_upper_bound ? whole : shared.share_of(host, node->disks, whole);
        totals.push_back(own.total);
        if (node->free_bytes >= kChunkSize) rooms.push_back(own.free);
    }
    const size_t least =
        std::min<size_t>(chunkds.leader.state.cluster().min_write_replicas, totals.size());
    ClusterSpace space;
    space.used = policy.stored_in(used);
    space.free = rooms.size() < least ? 0 : capacity_under(policy, rooms);
    space.total = std::max(capacity_under(policy, totals), space.used + space.free);
    return space;
}

std::optional<ClusterSpace> final_class_space(const Chunkds& chunkds, const Policy& policy) {
    if (!policy.final_class()) return std::nullopt;
    SharedDisks shared;
    std::vector<std::pair<std::string, const LiveNode*>> counted;
    for (const NodeRow& row : chunkds.leader.node_rows()) {
        const LiveNode* node = chunkds.nodes.find(row.id);
        if (!node || chunkds.leader.is_removed(row.id) ||
            chunkds.leader.is_decommissioning(row.id) ||
            chunkds.state_of(row.id) == wire::NodeState::offline)
            continue;
        shared.add(row.host, node->disks);
        counted.emplace_back(row.host, node);
    }
    std::vector<uint64_t> totals, rooms;
    uint64_t used = 0;
    for (const auto& [host, node] : counted) {
        const ClassSpace own = shared.class_share(host, node->disks, policy.final_class());
        used += own.used;
        if (own.disks > 0) totals.push_back(own.total);
        if (own.free >= kChunkSize) rooms.push_back(own.free);
    }
    if (rooms.size() < (policy.is_coded() ? policy.k + policy.m : policy.final_replicas()))
        return std::nullopt;
    ClusterSpace space{0, policy.stored_in(used), capacity_under(policy, rooms)};
    space.total = std::max(capacity_under(policy, totals), space.used + space.free);
    return space;
}

bool awaits_freed_space(Chunkds& chunkds) {
    return awaits_progress(chunkds, chunkds.pressure.freeing, kFreeingAwaited);
}

bool awaits_freed_space(Chunkds& chunkds, std::optional<SpacePressure::Freeing>& freeing) {
    return awaits_progress(chunkds, freeing, kFreeingAwaitedByQuery);
}

void note_found_space(Chunkds& chunkds) {
    chunkds.pressure.writes.erase(ChunkId{});
    std::optional<SpacePressure::Freeing>& freeing = chunkds.pressure.freeing;
    if (!freeing) return;
    const uint64_t used = used_by_all_nodes(chunkds);
    if (used + kChunkSize <= freeing->used_bytes) freeing.reset();
}

bool doubts_report(Chunkds& chunkds, ChunkId chunk, const std::vector<uint64_t>& full) {
    SpacePressure& pressure = chunkds.pressure;
    const Nanos now = chunkds.leader.loop.now();
    std::erase_if(pressure.doubted,
                  [now](const auto& one) { return now - one.second > kFreeingAwaited; });
    if (pressure.freed_at < now - kFreeingAwaited && chunkds.leader.state.in_trash().bytes == 0)
        return false;
    const bool any_has_space = std::ranges::any_of(full, [&chunkds](uint64_t id) {
        const LiveNode* node = chunkds.nodes.find(NodeId{id});
        return node != nullptr && node->free_bytes >= kChunkSize;
    });
    return any_has_space &&
           now - pressure.doubted.try_emplace(chunk, now).first->second < kReportDoubted;
}

// Other programs may keep a little space on its way back for ever. A write that gains nothing from
// that is refused, for long enough that its client's further tries are too.
bool request_space(Chunkds& chunkds, ChunkId chunk) {
    SpacePressure& pressure = chunkds.pressure;
    const Nanos now = chunkds.leader.loop.now();
    const uint64_t used = used_by_all_nodes(chunkds), held = chunkds.leader.state.in_trash().bytes;
    std::erase_if(pressure.writes, [&](const auto& one) {
        return now - one.second.seen_at > kWriteAwaits ||
               used + kChunkSize <= one.second.used_bytes;
    });
    SpacePressure::Freeing& wait = pressure.writes.try_emplace(chunk, now, now, used).first->second;
    if (held >= kChunkSize) wait.progress_at = now;
    if (now - wait.progress_at > kWriteAwaits) return false;
    wait.seen_at = now;
    if (awaits_freed_space(chunkds)) return true;
    pressure.requested = held > 0;
    if (held == 0) pressure.writes.erase(chunk);
    return pressure.requested;
}

}  // namespace lumeofs::metad

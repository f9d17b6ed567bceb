// SPDX-License-Identifier: Apache-2.0
#include "metad/service/leader/cluster_space.h"

#include "common/base/planted_bug.h"
#include "metad/placement/capacity.h"
#include "metad/service/leader/shared_disks.h"

namespace lumeofs::metad {
namespace {

constexpr Nanos kReportDoubted = 3 * kSecond;
constexpr Nanos kFreeingAwaited = 10 * kSecond;
// A client repeats a query after 2, 4 and then every 8 seconds, and each try starts its own wait.
constexpr Nanos kFreeingAwaitedByQuery = 5 * kSecond;

uint64_t capacity_under(const Policy& policy, const std::vector<uint64_t>& bytes) {
    const size_t shards = policy.k + policy.m;
    if (policy.is_coded() && bytes.size() >= shards)
        return spread_capacity(bytes, shards) * policy.k;
    return spread_capacity(bytes, policy.final_replicas());
}

bool is_freeing(const Leader& leader, const LiveNode& node) {
    return node.orders_of(wire::OrderKind::adopt) > 0 ||
           std::ranges::any_of(node.disks, &wire::DiskInfoT::counting) ||
           !leader.state.garbage_of_node(node.node, {}, 1).empty();
}

uint64_t used_by_all_nodes(const Leader& leader) {
    uint64_t used = 0;
    for (const auto& [id, node] : leader.nodes) used += node.used_bytes;
    return used;
}

// A file that is deleted just after its close is an orphan for a second or two.
bool has_closing_orphans(Leader& leader) {
    return std::ranges::any_of(leader.state.orphans({}, 256), [&leader](InodeId ino) {
        const wire::AttrT attr = leader.state.inode(ino).value_or(wire::AttrT());
        if (attr.size <= kInlineMax) return false;
        if (leader.leases.is_open(ino)) return leader.cluster_time() - attr.ctime_ns < kSecond;
        // A parked session can hold it for a day.
        return std::ranges::none_of(leader.state.holders_of(ino), [&leader](SessionId id) {
            return !leader.sessions.contains(id) && leader.state.session(id);
        });
    });
}

bool awaits_progress(Leader& leader,
                     std::optional<SpacePressure::Freeing>& freeing,
                     Nanos patience) {
    bool is_pending = leader.state.is_dropping_chunks() || has_closing_orphans(leader);
    for (const auto& [id, node] : leader.nodes)
        is_pending = is_pending || (leader.nodes.usable(id) && is_freeing(leader, node));
    const Nanos now = leader.loop.now();
    const uint64_t used = used_by_all_nodes(leader);
    if (is_pending) leader.pressure.freed_at = now;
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
ClusterSpace cluster_space(const Leader& leader, const Policy& policy, bool is_upper_bound) {
    std::vector<uint64_t> totals, rooms;
    uint64_t used = 0;
    SharedDisks shared;
    std::vector<std::pair<std::string, const LiveNode*>> counted;
    for (const NodeRow& row : leader.node_rows()) {
        const LiveNode* node = leader.nodes.find(row.id);
        if (!node || node->total_bytes == 0 || leader.is_removed(row.id)) continue;
        if (!is_upper_bound && leader.state_of(row.id) == wire::NodeState::offline) continue;
        used += node->used_bytes;
        if (leader.is_decommissioning(row.id)) continue;
        shared.add(row.host, node->disks);
        counted.emplace_back(row.host, node);
    }
    for (const auto& [host, node] : counted) {
        const NodeSpace whole{node->total_bytes, node->free_bytes};
        const NodeSpace own = is_upper_bound ? whole : shared.share_of(host, node->disks, whole);
        totals.push_back(own.total);
        if (node->free_bytes >= kChunkSize) rooms.push_back(own.free);
    }
    const size_t least = std::min<size_t>(leader.state.cluster().min_write_replicas, totals.size());
    ClusterSpace space;
    space.used = policy.stored_in(used);
    space.free = rooms.size() < least ? 0 : capacity_under(policy, rooms);
    space.total = std::max(capacity_under(policy, totals), space.used + space.free);
    return space;
}

std::optional<ClusterSpace> final_class_space(const Leader& leader, const Policy& policy) {
    if (!policy.final_class()) return std::nullopt;
    SharedDisks shared;
    std::vector<std::pair<std::string, const LiveNode*>> counted;
    for (const NodeRow& row : leader.node_rows()) {
        const LiveNode* node = leader.nodes.find(row.id);
        if (!node || leader.is_removed(row.id) || leader.is_decommissioning(row.id) ||
            leader.state_of(row.id) == wire::NodeState::offline)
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

bool awaits_freed_space(Leader& leader) {
    return awaits_progress(leader, leader.pressure.freeing, kFreeingAwaited);
}

bool awaits_freed_space(Leader& leader, std::optional<SpacePressure::Freeing>& freeing) {
    return awaits_progress(leader, freeing, kFreeingAwaitedByQuery);
}

void note_found_space(Leader& leader) {
    std::optional<SpacePressure::Freeing>& freeing = leader.pressure.freeing;
    if (!freeing) return;
    const uint64_t used = used_by_all_nodes(leader);
    if (used + kChunkSize <= freeing->used_bytes) freeing.reset();
}

bool doubts_report(Leader& leader, ChunkId chunk, const std::vector<uint64_t>& full) {
    SpacePressure& pressure = leader.pressure;
    const Nanos now = leader.loop.now();
    std::erase_if(pressure.doubted,
                  [now](const auto& one) { return now - one.second > kFreeingAwaited; });
    if (pressure.freed_at < now - kFreeingAwaited && leader.state.in_trash().bytes == 0)
        return false;
    const bool any_has_space = std::ranges::any_of(full, [&leader](uint64_t id) {
        const LiveNode* node = leader.nodes.find(NodeId{id});
        return node != nullptr && node->free_bytes >= kChunkSize;
    });
    return any_has_space &&
           now - pressure.doubted.try_emplace(chunk, now).first->second < kReportDoubted;
}

bool request_space(Leader& leader) {
    if (planted_bug("metad.nospc_before_trash")) return false;
    if (awaits_freed_space(leader)) return true;
    leader.pressure.requested = leader.state.in_trash().bytes > 0;
    return leader.pressure.requested;
}

}  // namespace lumeofs::metad

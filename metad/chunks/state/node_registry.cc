// SPDX-License-Identifier: Apache-2.0
#include "metad/chunks/state/node_registry.h"

#include <algorithm>

namespace lumeofs::metad {

size_t LiveNode::orders_of(wire::OrderKind kind) const {
    return static_cast<size_t>(
        std::count_if(orders.begin(), orders.end(), [kind](const auto& order) {
            return order.second.kind == kind;
        }));
}

void LiveNode::note_heard(const std::vector<uint64_t>& heard) {
    for (size_t i = 0; i + 1 < heard.size(); i += 2) {
        const auto found = removals.find(ChunkId{heard[i]});
        if (found != removals.end() && found->second.epoch.value <= heard[i + 1])
            found->second.heard_by = incarnation;
    }
}

size_t LiveNode::unheard_removals() const {
    return static_cast<size_t>(std::ranges::count_if(
        removals, [this](const auto& one) { return one.second.heard_by != incarnation; }));
}

LiveNode& NodeRegistry::enroll(NodeId id) {
    LiveNode& node = nodes_[id];
    node.node = id;
    return node;
}

LiveNode* NodeRegistry::find(NodeId id) {
    const auto it = nodes_.find(id);
    return it == nodes_.end() ? nullptr : &it->second;
}

const LiveNode* NodeRegistry::find(NodeId id) const {
    const auto it = nodes_.find(id);
    return it == nodes_.end() ? nullptr : &it->second;
}

bool NodeRegistry::may_serve(NodeId id) const {
    auto it = nodes_.find(id);
    return it != nodes_.end() && it->second.may_serve(loop_.now());
}

bool NodeRegistry::may_serve_removed(NodeId id, ChunkId chunk) const {
    if (!may_serve(id)) return false;
    const LiveNode& node = nodes_.at(id);
    const auto removal = node.removals.find(chunk);
    if (removal == node.removals.end()) return !node.absent_known && chunk > node.absent_to;
    return removal->second.until > loop_.now();
}

bool NodeRegistry::knows_removed(NodeId id, ChunkId chunk) const {
    if (!usable(id)) return false;
    const LiveNode& node = nodes_.at(id);
    return (node.absent_known || chunk <= node.absent_to) && !node.removals.contains(chunk);
}

bool NodeRegistry::usable(NodeId id) const {
    return nodes_.contains(id) && nodes_.at(id).is_usable(loop_.now());
}

bool NodeRegistry::heard(NodeId id) const {
    return usable(id) && loop_.now() - nodes_.at(id).last_beat < kBeat + kBeat / 2;
}

bool NodeRegistry::is_lost(const ChunkRow& row) const {
    const auto primary = nodes_.find(row.members[0]);
    return primary != nodes_.end() &&
           std::binary_search(
               primary->second.lost.begin(), primary->second.lost.end(), row.id.value);
}

bool NodeRegistry::may_be_lost(const ChunkRow& row) const {
    const auto primary = nodes_.find(row.members[0]);
    return is_lost(row) || (primary != nodes_.end() && !primary->second.names_all_lost);
}

std::set<ChunkId> NodeRegistry::lost_chunks(ChunkId after, size_t most) const {
    std::set<ChunkId> lost;
    for (const auto& [id, node] : nodes_) {
        if (!usable(id)) continue;
        for (auto at = std::ranges::upper_bound(node.lost, after.value); at != node.lost.end();
             ++at) {
            lost.insert(ChunkId{*at});
            if (lost.size() <= most) continue;
            const ChunkId dropped = lost.extract(std::prev(lost.end())).value();
            if (dropped.value == *at) break;
        }
    }
    return lost;
}

}  // namespace lumeofs::metad

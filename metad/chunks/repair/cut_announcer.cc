// SPDX-License-Identifier: Apache-2.0
#include "metad/chunks/repair/cut_announcer.h"

namespace lumeofs::metad {
namespace {

constexpr size_t kUntoldPerNode = 65'536;
constexpr size_t kCutOrdersMax = LiveNode::kOrdersMax / 2;  // the rest is for MarkTrimmer

}  // namespace

void CutAnnouncer::tick() {
    for (const ChunkId chunk : leader_.state.take_truncated()) {
        const auto row = leader_.state.chunk(chunk);
        if (!row || row->marks.empty()) continue;
        chunkds_.pressure.freed_at = leader_.loop.now();
        for (const NodeId member : row->members) {
            if (untold_[member].size() < kUntoldPerNode) untold_[member].insert(chunk);
        }
    }
    for (auto& [id, chunks] : untold_) {
        if (!chunks.empty() && chunkds_.nodes.usable(id)) tell(chunkds_.nodes.at(id), &chunks);
    }
}

void CutAnnouncer::tell(LiveNode& node, std::set<ChunkId>* chunks) {
    size_t orders = node.orders_of(wire::OrderKind::adopt);
    for (auto next = chunks->begin(); next != chunks->end() && orders < kCutOrdersMax; ++orders) {
        const ChunkId chunk = *next++;
        const auto row = leader_.state.chunk(chunk);
        if (row && !configs_.in_force(*row)) continue;  // [3]
        chunks->erase(chunk);
        if (!row || std::ranges::count(row->members, node.node) == 0) continue;
        chunkds_.order(node,
                       wire::OrderKind::adopt,
                       std::make_unique<wire::ChunkGrantT>(StateMachine::to_grant(*row)));
    }
}

}  // namespace lumeofs::metad

// SPDX-License-Identifier: Apache-2.0
#include "metad/chunks/configs/mark_trimmer.h"

#include <algorithm>

#include "common/base/log.h"

namespace lumeofs::metad {
namespace {

constexpr uint32_t kChunksAtOnce = 64;

std::vector<NodeId> holders(const ChunkRow& row) {
    std::vector<NodeId> nodes = row.members;
    nodes.insert(nodes.end(), row.absent.begin(), row.absent.end());
    if (row.joiner) nodes.push_back(row.joiner);
    return nodes;
}

// A copy with this epoch has all marks that can go.
Epoch all_but_newest(const ChunkRow& row) { return row.marks[row.marks.size() - 2].epoch; }

}  // namespace

// Those that are being trimmed, and some more: the fullest first, in turn.
std::vector<ChunkRow> MarkTrimmer::next_chunks() {
    std::vector<ChunkRow> rows;
    std::erase_if(known_, [&](const auto& entry) {
        auto row = leader_.state.chunk(entry.first);
        if (!row || row->marks.size() < kMarksToTrim) return true;
        rows.push_back(std::move(*row));
        return false;
    });
    uint32_t left = kChunksAtOnce;
    for (size_t marks = kMaxShrinkMarks; marks >= kMarksToTrim && left > 0; --marks) {
        ChunkScan& scan = scans_[marks];
        auto page = scan.with_marks(leader_.state, marks, left);
        scan.advance_or_restart(page);
        left -= static_cast<uint32_t>(page.rows.size());
        for (ChunkRow& row : page.rows) {
            if (!known_.contains(row.id)) rows.push_back(std::move(row));
        }
    }
    return rows;
}

void MarkTrimmer::tick() {
    wire::ApplyTrimMarksT command;
    std::vector<wire::ConfigChangeT> changes;
    for (const ChunkRow& row : next_chunks()) {
        if (!can_be_trimmed(row)) {
            known_.erase(row.id);
            if (row.marks.size() < kMarksPressing || changing_) continue;
            if (auto change = without_lost(row)) changes.push_back(std::move(*change));
            continue;
        }
        Copies& copies = known_[row.id];
        const Epoch least = least_known(row, copies);
        if (least >= row.marks.front().epoch) {
            command.chunks.push_back(row.id.value);
            command.epochs.push_back(least.value);
        }
        order(row, &copies);
    }
    if (!command.chunks.empty() && !trimming_) trim(std::move(command));
    if (changes.empty()) return;
    changing_ = true;
    configs_.change(std::move(changes),
                    [this](const Result<std::vector<wire::ChunkGrantT>>&) { changing_ = false; });
}

// Every node that has a copy knows the marks, or can be told of them now.
bool MarkTrimmer::can_be_trimmed(const ChunkRow& row) const {
    const auto known = known_.find(row.id);
    const std::vector<NodeId> nodes = holders(row);
    return std::all_of(nodes.begin(), nodes.end(), [&](NodeId id) {
        const Copy copy = known == known_.end() ? Copy{} : copy_of(known->second, id);
        if (copy.epoch >= all_but_newest(row)) return true;
        if (!chunkds_.nodes.usable(id)) return false;
        const LiveNode& node = chunkds_.nodes.at(id);
        return node.orders.contains(copy.order) ||
               node.orders_of(wire::OrderKind::adopt) < LiveNode::kOrdersMax;
    });
}

MarkTrimmer::Copy MarkTrimmer::copy_of(const Copies& copies, NodeId node) {
    const auto it = copies.find(node);
    return it == copies.end() ? Copy{} : it->second;
}

Epoch MarkTrimmer::least_known(const ChunkRow& row, const Copies& copies) {
    Epoch least = row.epoch;
    for (NodeId node : holders(row)) least = std::min(least, copy_of(copies, node).epoch);
    return least;
}

void MarkTrimmer::order(const ChunkRow& row, Copies* copies) {
    if (!configs_.in_force(row)) return;
    for (NodeId id : holders(row)) {
        LiveNode* node = chunkds_.nodes.find(id);
        Copy& copy = (*copies)[id];
        if (copy.epoch >= all_but_newest(row) || !node || !chunkds_.nodes.usable(id)) continue;
        if (node->orders.contains(copy.order)) continue;  // when it is done there will be another
        copy.order =
            chunkds_.order(*node,
                           wire::OrderKind::adopt,
                           std::make_unique<wire::ChunkGrantT>(StateMachine::to_grant(row)));
    }
}

void MarkTrimmer::adopted(NodeId node, ChunkId chunk, Epoch epoch) {
    auto it = known_.find(chunk);
    if (it == known_.end()) return;
    Copy& copy = it->second[node];
    copy.epoch = std::max(copy.epoch, epoch);
    tick_soon();
}

// The result expires, so the chunk must not wait for its turn.
void MarkTrimmer::checked(ChunkId chunk) {
    known_.try_emplace(chunk);
    tick_soon();
}

// Once for all that a heartbeat brings.
void MarkTrimmer::tick_soon() {
    if (std::exchange(due_, true)) return;
    leader_.loop.at_end_of_batch(leader_.guarded([this] {
        due_ = false;
        tick();
    }));
}

// The configuration without members that cannot serve, and absent copies that cannot be reached
// written off.
std::optional<wire::ConfigChangeT> MarkTrimmer::without_lost(const ChunkRow& row) {
    if (!chunkds_.nodes.usable(row.members[0])) return configs_.promotion(row);
    if (chunkds_.nodes.is_lost(row)) return {};  // one of them may have the last replica
    wire::ConfigChangeT change = change_of(row);
    for (NodeId node : row.absent) {
        if (!chunkds_.nodes.may_serve(node)) change.written_off.push_back(node.value);
    }
    // Truncations wait for this, and the members' reports can take minutes.
    // A member that leaves keeps its replica, so only the write-off waits for the check.
    const bool is_checked = checks_.was_just_checked(row);
    if (!is_checked && !change.written_off.empty()) checks_.check_now(row);
    if (!is_checked || !configs_.members_have_data(row)) change.written_off.clear();
    const uint32_t least = std::max(1u, leader_.state.cluster().min_write_replicas);
    for (NodeId node : row.members) {
        if (!chunkds_.nodes.may_serve(node) && change.members.size() > least) {
            std::erase(change.members, node.value);
        }
    }
    const auto is_away = [this](uint64_t node) { return !chunkds_.nodes.may_serve(NodeId{node}); };
    if (std::ranges::any_of(change.members, is_away)) configs_.note_awaited(row.id);
    if (change.written_off.empty() && change.members.size() == row.members.size()) return {};
    LFS_LOG(info,
            "chunk {}: shrink marks press; {} copies written off, {} of {} members go on",
            row.id.value,
            change.written_off.size(),
            change.members.size(),
            row.members.size());
    return change;
}

void MarkTrimmer::trim(wire::ApplyTrimMarksT command) {
    trimming_ = true;
    wire::CommandOpUnion op;
    op.Set(std::move(command));
    leader_.propose(std::move(op), [this](const Result<wire::MetaReplyT>& reply) {
        trimming_ = false;
        if (reply && reply->changes > 0) tick();  // more may have come meanwhile
    });
}

}  // namespace lumeofs::metad

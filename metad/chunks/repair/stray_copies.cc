// SPDX-License-Identifier: Apache-2.0
#include "metad/chunks/repair/stray_copies.h"

#include <algorithm>

#include "common/base/log.h"
#include "common/base/words.h"
#include "metad/namespace/records/restore.h"

namespace lumeofs::metad {
namespace {

constexpr size_t kStraysMax = 256 * 1024;  // the next report finds the rest
constexpr size_t kStraysPerTurn = 400;
static_assert(2 * kStraysPerTurn < kMaxRowsPerCommand);
constexpr Nanos kStrayKept = kMinute;

// The joiner of a move counts as a stray, because the move may be given up.
bool is_unlisted(const ChunkRow& row, NodeId node, ChunkId copy) {
    return copy == (row.stripe ? row.stripe->id : row.id) &&
           std::ranges::count(row.holders(), node) == 0 &&
           std::ranges::count(row.absent, node) == 0;
}

}  // namespace

void StrayCopies::reported(const wire::ChunkReportT& report) {
    const NodeId node{report.node};
    for (const auto& held : report.chunks) {
        if (strays_.size() == kStraysMax) return;
        const ChunkId copy{held->chunk};
        const auto row = leader_.state.any_chunk(copy);
        if (!row || !is_unlisted(*row, node, copy)) continue;
        Stray& stray =
            strays_.try_emplace({node, copy}, Stray{leader_.loop.now(), {}}).first->second;
        stray.epoch = std::max(Epoch{held->epoch}, row->epoch);
    }
}

bool StrayCopies::is_complete(const ChunkRow& row) const {
    const bool holders_have_reported = std::ranges::all_of(row.holders(), [this](NodeId id) {
        if (!chunkds_.nodes.usable(id)) return false;
        const LiveNode& node = chunkds_.nodes.at(id);
        if (leader_.loop.now() - node.here_since < kStrayKept) return false;
        // A heartbeat counts damaged replicas but does not name them all.
        return node.holdings_reported && node.lost_chunks == 0 && node.lost.empty() &&
               node.damaged_copies == 0;
    });
    if (!holders_have_reported) return false;
    if (row.stripe) return shards_.is_complete(*row.stripe);
    return !row.joiner && row.members.size() >= row.wanted && configs_.members_have_data(row);
}

// One command, and so one node, per turn.
void StrayCopies::tick() {
    // The search after a restore may still need any replica.
    if (strays_.empty() || record::UnlocatedChunks::exists(leader_.records())) return;
    auto at = strays_.upper_bound(cursor_);
    if (at == strays_.end()) at = strays_.begin();
    const NodeId node = at->first.first;
    wire::ApplyCondemnT command;
    command.node = node.value;
    for (size_t left = kStraysPerTurn; left > 0 && at != strays_.end() && at->first.first == node;
         --left) {
        cursor_ = at->first;
        const ChunkId copy = cursor_.second;
        const auto row = leader_.state.any_chunk(copy);
        const bool is_stray = row && is_unlisted(*row, node, copy);
        if (is_stray && !is_complete(*row)) at->second.since = leader_.loop.now();
        if (is_stray && leader_.loop.now() - at->second.since < kStrayKept) {
            ++at;
            continue;
        }
        if (is_stray) {
            command.chunks.push_back(copy.value);
            // Older than any epoch in which the node could join again.
            command.epochs.push_back(row->stripe ? 0 : row->epoch.value - 1);
        } else if (leader_.state.was_deleted(copy)) {  // that reaches only the listed nodes
            command.chunks.push_back(copy.value);
            command.epochs.push_back(at->second.epoch.value);
        }
        at = strays_.erase(at);
    }
    if (command.chunks.empty()) return;
    LFS_LOG(info,
            "{} has surplus replicas or shards of {}: deleting them",
            chunkd_name(node),
            count_text(command.chunks.size(), "chunk"));
    propose(leader_, std::move(command), [](bool) {});  // else after the next report
}

}  // namespace lumeofs::metad

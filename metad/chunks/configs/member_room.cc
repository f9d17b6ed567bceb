// SPDX-License-Identifier: Apache-2.0
#include "metad/chunks/configs/member_room.h"

#include <algorithm>

#include "metad/chunks/configs/config_service.h"
#include "metad/chunks/configs/families.h"
#include "metad/chunks/state/cluster_space.h"

namespace lumeofs::metad {

std::optional<NodeId> next_home(Chunkds& chunkds, const ChunkRow& row) {
    return next_home(chunkds, row, chunkds.candidates());
}

std::optional<NodeId> next_home(Chunkds& chunkds,
                                const ChunkRow& row,
                                const std::vector<Candidate>& candidates) {
    const Nanos now = chunkds.leader.loop.now();
    std::vector<NodeId> taken = row.members;
    for (const auto& [id, node] : chunkds.nodes) {
        const bool absent = std::find(row.absent.begin(), row.absent.end(), id) != row.absent.end();
        if (node.removals.contains(row.id) || (absent && node.full)) taken.push_back(id);
    }
    std::vector<Candidate> reachable = favor_relatives(chunkds, row, candidates);
    for (Candidate& one : reachable) {
        // Its old replica may be on the slow disk, and would be refilled there.
        const bool is_slow =
            std::ranges::count(row.absent, one.node) != 0 &&
            std::ranges::any_of(chunkds.nodes.at(one.node).disks, &wire::DiskInfoT::slow);
        if (is_slow || chunkds.complaints.between(row.members[0], one.node, now))
            one.usable = false;
    }
    auto chosen = choose_nodes(reachable, 1, taken, chunkds.leader.prng);
    if (chosen.empty()) chosen = choose_nodes(candidates, 1, taken, chunkds.leader.prng);
    if (chosen.empty()) return std::nullopt;
    return chosen[0];
}

RoomMade make_room(Chunkds& chunkds, const ChunkRow& row, const std::vector<uint64_t>& full) {
    std::vector<NodeId> kept;
    for (NodeId member : row.members) {
        const bool has_room = std::find(full.begin(), full.end(), member.value) == full.end();
        if (has_room) {
            kept.push_back(member);
        } else if (LiveNode* node = chunkds.nodes.find(member)) {
            node->full = true;
        }
    }
    if (kept.size() == row.members.size()) return {};
    const auto well = [&chunkds](NodeId node) { return chunkds.nodes.usable(node); };
    const size_t least = std::max(1u, chunkds.leader.state.cluster().min_write_replicas);
    wire::ConfigChangeT change = change_of(row);
    if (static_cast<size_t>(std::count_if(kept.begin(), kept.end(), well)) >= least) {
        std::stable_partition(kept.begin(), kept.end(), well);
        change.members.clear();
        for (NodeId member : kept) change.members.push_back(member.value);
        return {std::move(change), false};
    }
    if (row.joiner) {
        if (chunkds.nodes.usable(row.joiner)) return {};
        change.joiner = 0;
        return {std::move(change), false};
    }
    if (const auto target = next_home(chunkds, row)) {
        change.joiner = target->value;
        change.raise_epoch = false;
        return {std::move(change), false};
    }
    const auto candidates = chunkds.candidates();
    // A member counts, too: it has its place already, and the others may be enough with it.
    const bool wait =
        std::any_of(candidates.begin(), candidates.end(), [&chunkds](const Candidate& one) {
            return one.awaited && !chunkds.nodes.at(one.node).full;
        });
    return {std::nullopt,
            wait || doubts_report(chunkds, row.id, full) || request_space(chunkds, row.id)};
}

bool lacks_space_for_repair(const Chunkds& chunkds, const ChunkRow& row) {
    size_t able = 0, full = 0;
    for (const auto& [id, node] : chunkds.nodes) {
        if (chunkds.leader.is_removed(id)) continue;
        // An outdated replica needs space only for what it has missed.
        const bool has_old =
            id == row.joiner || (!node.full && std::ranges::count(row.absent, id) != 0);
        const bool is_able = std::ranges::count(row.members, id) != 0 || node.total_bytes == 0 ||
                             node.free_bytes >= (has_old ? kMaxIoBytes : kChunkSize);
        ++(is_able ? able : full);
    }
    const size_t least = chunkds.leader.state.cluster().min_write_replicas;
    return chunkds.nodes.usable(row.members[0]) && able < least && able + full >= least;
}

}  // namespace lumeofs::metad

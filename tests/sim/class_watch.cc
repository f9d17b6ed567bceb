// SPDX-License-Identifier: Apache-2.0
#include "tests/sim/class_watch.h"

#include "common/base/log.h"
#include "metad/namespace/state_machine.h"

namespace lumeofs::sim {
namespace {

const store::ChunkStore* running_store(const Process& process) {
    return process.loop != nullptr && process.up && !process.power_lost ? process.chunkd->store()
                                                                        : nullptr;
}

ChunkId stored_id(const metad::ChunkRow& row) { return row.stripe ? row.stripe->id : row.id; }

}  // namespace

void ClassWatch::tick() {
    if (cluster_.shape().with_flash == 0 || ++ticks_ % 4 != 0) return;
    metad::MetadServer* leader = cluster_.leader();
    if (leader == nullptr) return;
    for (size_t i = 0; i < kMetads; ++i) {  // a deposed leader names former holders
        const Process& other = cluster_.metad(i);
        if (other.loop != nullptr && other.up &&
            other.metad->state().applied() > leader->state().applied())
            return;
    }
    const auto before = std::exchange(copies_, {});
    for (const metad::ChunkRow& row : leader->state().chunks(ChunkId{}, UINT32_MAX)) {
        for (const NodeId node : row.holders()) {
            const Process& process = *cluster_.of(node.value);
            const store::ChunkStore* chunks = running_store(process);
            const ChunkId id = stored_id(row);
            if (chunks == nullptr || chunks->lost(id)) continue;
            const Copy now{process.starts, row.epoch, chunks->class_of(id)};
            if (now.on) copies_[{id, node}] = now;
            const auto was = before.find({id, node});
            if (was == before.end() || was->second.on == now.on) continue;
            LFS_LOG(debug, "class of {} on {}: '{}'", id.value, process.name, now.on.text());
            if (!now.on && was->second.start == now.start && was->second.epoch == now.epoch)
                cluster_.fail(fmt::format("{} has dropped its copy of {}", process.name, id.value));
        }
    }
}

// Redundancy comes before class: each free server with flash is in a zone with more of the copies,
// or a stripe is wider than the servers with flash.
static bool is_kept_by_redundancy(Cluster& cluster,
                                  const std::vector<NodeId>& holders,
                                  NodeId node) {
    std::map<NodeId, std::string> zones;
    for (const metad::NodeRow& row : cluster.leader()->state().nodes()) zones[row.id] = row.zone;
    const auto others_in = [&](const std::string& zone) {
        return std::ranges::count_if(
            holders, [&](NodeId one) { return one != node && zones.at(one) == zone; });
    };
    for (const auto& [id, zone] : zones) {
        if (id != node && std::ranges::count(holders, id) != 0) continue;
        for (size_t i = 0; i < cluster.shape().with_flash; ++i) {
            if (cluster.of(id.value) == &cluster.chunkd(i) &&
                others_in(zone) <= others_in(zones.at(node)))
                return false;
        }
    }
    return !zones.at(node).empty() || holders.size() > cluster.shape().with_flash;
}

std::string ClassWatch::misplaced() {
    if (cluster_.shape().with_flash == 0) return "";
    metad::StateMachine& state = cluster_.leader()->state();
    const Policy policy = state.policy_of(kRootInode);
    for (const metad::ChunkRow& row : state.chunks(ChunkId{}, UINT32_MAX)) {
        // A chunk that only snapshots or the trash hold keeps the class that it had.
        const bool is_live = state.inode(row.owner).value_or(wire::AttrT()).nlink > 0;
        if (is_live && policy.names_class() && row.storage_class != policy.final_class()) {
            return fmt::format("chunk {} wants '{}' under {}",
                               row.id.value,
                               row.storage_class.text(),
                               policy.text());
        }
        for (const NodeId node : row.holders()) {
            const store::ChunkStore* chunks = running_store(*cluster_.of(node.value));
            const StorageClass on = chunks ? chunks->class_of(stored_id(row)) : StorageClass();
            if (!on || !row.storage_class || on == row.storage_class) continue;
            if (row.storage_class == kSsd && is_kept_by_redundancy(cluster_, row.holders(), node))
                continue;
            return fmt::format("chunk {} is on {} at node {}, under {}",
                               row.id.value,
                               on.text(),
                               node.value,
                               policy.text());
        }
    }
    return "";
}

}  // namespace lumeofs::sim

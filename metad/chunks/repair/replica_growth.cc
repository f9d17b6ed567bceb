// SPDX-License-Identifier: Apache-2.0
#include "metad/chunks/repair/replica_growth.h"

#include <algorithm>

#include "common/base/log.h"
#include "metad/chunks/repair/errands.h"
#include "metad/leader/cluster_settings.h"
#include "metad/namespace/records/upkeep.h"

namespace lumeofs::metad {
namespace {
constexpr uint32_t kGrownPerPage = 200;
constexpr Nanos kBetweenPassSaves = 30 * kSecond;
}  // namespace

void ReplicaGrowth::go_on() {
    if (is_proposing_ || !leader_.state.is_bootstrapped()) return;
    const ClusterRow now = leader_.state.cluster();
    const ReplicaGoal goal = replica_goal(leader_.records(), now, leader_.settings);
    const auto saved = record::ReplicaPass::load(leader_.records());
    if (!goal.is_pursued) {
        if (saved) store(saved->erase());
        return;
    }
    const auto online =
        static_cast<uint32_t>(std::ranges::count_if(chunkds_.nodes, [this](const auto& node) {
            return chunkds_.nodes.heard(node.first) && !leader_.is_drained(node.first);
        }));
    const uint32_t usual = std::min(goal.usual, std::max(online, now.default_replicas));
    const uint32_t least = std::min(goal.least, now.min_write_replicas);
    if (usual != now.default_replicas || least != now.min_write_replicas) {
        usual_ = 0;  // a new pass follows, even if the old goal returns first
        return saved ? store(saved->erase()) : change(usual, least);
    }

    // A cluster that grows by itself requires more for a write only when it is complete.
    const uint32_t needed = goal.is_least_stored ? goal.least : goal.usual;
    const uint32_t next_least = usual >= needed ? goal.least : least;
    if (saved && saved->goal != record::ReplicaPass::goal_of(usual, next_least))
        return store(saved->erase());
    if (usual != usual_ || next_least != floor_) {
        usual_ = usual;
        floor_ = next_least;
        scan_.advance_to(saved ? saved->position : ChunkId{});
        has_passed_ = scan_.position() == record::ReplicaPass::kComplete;
    }
    if (!has_passed_ && adjust_page()) {
        // The pass stays open until the rise, for chunks that a policy allocates with fewer
        // replicas.
        has_passed_ = floor_ == least;
        if (has_passed_) saves_at_ = 0;
        if (!has_passed_ && online >= needed && !has_chunk_below(floor_)) change(usual, floor_);
    }
    save_position();
}

void ReplicaGrowth::save_position() {
    using Pass = record::ReplicaPass;
    if (is_proposing_ || leader_.loop.now() < saves_at_) return;
    const ChunkId position = has_passed_ ? Pass::kComplete : scan_.position();
    if (Pass::load(leader_.records()).value_or(Pass()).position == position) return;
    saves_at_ = leader_.loop.now() + kBetweenPassSaves;
    store(Pass{Pass::goal_of(usual_, floor_), position}.save());
}

void ReplicaGrowth::store(const RecordChange& change) {
    is_proposing_ = true;
    leader_.propose(change, [this](const Status&) { is_proposing_ = false; });
}

void ReplicaGrowth::change(uint32_t replicas, uint32_t least) {
    const ClusterRow now = leader_.state.cluster();
    LFS_LOG(info, "chunks are to have {} copies, and a write needs {}", replicas, least);
    wire::ApplyBootstrapT command;
    command.cluster_id_high = now.cluster_id_high;
    command.cluster_id_low = now.cluster_id_low;
    command.generation = static_cast<uint32_t>(now.generation);
    command.default_replicas = replicas;
    command.min_write_replicas = least;
    is_proposing_ = true;
    propose(leader_, command, [this](bool) { is_proposing_ = false; });
}

// True at the end of the table. A page is left when nothing of it is to be changed. A chunk that
// only a snapshot or the trash keeps has no file, so its policy is unknown and it loses no replica.
bool ReplicaGrowth::adjust_page() {
    const auto page = scan_.all(leader_.state, kGrownPerPage);
    wire::ApplyWantedT command;
    for (const ChunkRow& row : page.rows) {
        if (row.is_coded() || row.wanted == usual_) continue;
        const auto files = policies_.of(row);
        // The planner knows which of the policy's two numbers applies.
        if (files && files->policy.cold_replicas != 0 && row.wanted >= floor_) continue;
        const uint32_t wanted =
            files ? std::max(files->policy.replicas, floor_) : std::max(row.wanted, usual_);
        if (wanted == row.wanted) continue;
        command.chunks.push_back(row.id.value);
        command.wanted.push_back(wanted);
    }
    if (!command.chunks.empty()) {
        is_proposing_ = true;
        propose(leader_, std::move(command), [this](bool) { is_proposing_ = false; });
        return false;
    }
    scan_.advance(page);
    return page.ends_pass;
}

bool ReplicaGrowth::has_chunk_below(uint32_t members) const {
    for (uint32_t count = 1; count < members; ++count) {
        if (!leader_.state.under_replicated(count, {}, 1).empty()) return true;
    }
    return false;
}

}  // namespace lumeofs::metad

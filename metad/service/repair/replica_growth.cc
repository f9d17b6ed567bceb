// SPDX-License-Identifier: Apache-2.0
#include "metad/service/repair/replica_growth.h"

#include <algorithm>

#include "common/base/log.h"
#include "metad/service/repair/errands.h"

namespace lumeofs::metad {
namespace {
constexpr uint32_t kGrownPerPage = 200;
}

void ReplicaGrowth::go_on() {
    const ServiceSettings& goal = leader_.settings;
    const ClusterRow now = leader_.state.cluster();
    const bool is_grown = now.min_write_replicas > 1;
    if (!goal.grow_replicas || is_grown || is_proposing_ || !leader_.state.is_bootstrapped())
        return;
    const auto online = std::ranges::count_if(leader_.nodes, [this](const auto& node) {
        return leader_.nodes.heard(node.first) && !leader_.is_drained(node.first);
    });
    const uint32_t possible = std::min(static_cast<uint32_t>(online), goal.default_replicas);
    if (possible > now.default_replicas) return raise(possible, now.min_write_replicas);
    if (passed_for_ < now.default_replicas) return raise_page();
    if (possible == goal.default_replicas && goal.min_write_replicas > now.min_write_replicas &&
        !has_chunk_below(goal.min_write_replicas)) {
        raise(now.default_replicas, goal.min_write_replicas);
    }
}

void ReplicaGrowth::raise(uint32_t replicas, uint32_t least) {
    const ClusterRow now = leader_.state.cluster();
    LFS_ASSERT(replicas >= now.default_replicas && least >= now.min_write_replicas);
    LFS_LOG(info, "chunks are to have {} copies, and a write needs {}", replicas, least);
    wire::ApplyBootstrapT command;
    command.cluster_id_high = now.cluster_id_high;
    command.cluster_id_low = now.cluster_id_low;
    command.generation = static_cast<uint32_t>(now.generation);
    command.default_replicas = replicas;
    command.min_write_replicas = least;
    cursor_ = {};
    is_proposing_ = true;
    propose(leader_, command, [this](bool) { is_proposing_ = false; });
}

// A page is left when nothing of it is to be changed. A chunk that only a snapshot or a clone
// keeps has no owner, and so no policy.
void ReplicaGrowth::raise_page() {
    const uint32_t usual = leader_.state.cluster().default_replicas;
    const auto rows = leader_.state.chunks(cursor_, kGrownPerPage);
    wire::ApplyWantedT command;
    for (const ChunkRow& row : rows) {
        if (row.is_coded() || row.wanted >= usual) continue;
        const bool is_owned = leader_.state.inode(row.last_owner).has_value();
        const uint32_t wanted = is_owned ? leader_.state.policy_of(row.last_owner).replicas : usual;
        if (wanted <= row.wanted) continue;
        command.chunks.push_back(row.id.value);
        command.wanted.push_back(wanted);
    }
    if (!command.chunks.empty()) {
        is_proposing_ = true;
        return propose(leader_, std::move(command), [this](bool) { is_proposing_ = false; });
    }
    cursor_ = rows.size() < kGrownPerPage ? ChunkId{} : rows.back().id;
    if (!cursor_) passed_for_ = usual;
}

bool ReplicaGrowth::has_chunk_below(uint32_t members) const {
    for (uint32_t count = 1; count < members; ++count) {
        if (!leader_.state.under_replicated(count, {}, 1).empty()) return true;
    }
    return false;
}

}  // namespace lumeofs::metad

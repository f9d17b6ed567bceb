// SPDX-License-Identifier: Apache-2.0
#include "metad/chunks/repair/stages.h"

#include <algorithm>

#include "common/base/inode_flags.h"
#include "metad/chunks/configs/families.h"
#include "metad/namespace/files/spare_chunks.h"

namespace lumeofs::metad {

// The end of a file may be that of a log, which must not be encoded again and again [42].
Nanos Stages::coded_at(const ChunkRow& row, const Policy& policy, Nanos changed) {
    constexpr int kLastChunkWaits = 24;  // times as long, up to a day
    const bool is_end = row.length < kChunkSize && policy.cold < kDay;
    return changed + (is_end ? std::min(kLastChunkWaits * policy.cold, kDay) : policy.cold);
}

bool Stages::is_written(InodeId file) const {
    return chunkds_.clients->is_written(file) || leader_.state.grower(file);
}

// For a chunk that only the trash or snapshots have.
std::optional<ChunkPolicy> Stages::files_of(const ChunkRow& row,
                                            const std::vector<ChunkRow>& family) const {
    for (auto other = family.rbegin(); other != family.rend(); ++other) {
        if (const auto theirs = policies_.of(*other)) return theirs;
    }
    const auto former = leader_.state.former_file(row.last_owner);
    if (!former) return std::nullopt;
    return ChunkPolicy{former->policy, row.last_owner, former->changed};
}

bool Stages::is_in_trash(InodeId file) const {
    const auto found = leader_.state.any_inode(file);
    return found && (found->flags & InodeFlags::kTrashed) != 0;
}

bool Stages::has_ample_space(const ChunkRow& row, StorageClass wanted) const {
    constexpr double kReturnsBelow = 0.7;
    ClassSpace all;
    for (const auto& [id, node] : chunkds_.nodes) {
        if (!chunkds_.nodes.usable(id)) continue;
        const ClassSpace one = class_space(node.disks, wanted);
        if (used_share(one) >= kReturnsBelow && std::ranges::count(row.members, id) != 0)
            return false;
        all = {0, all.used + one.used, all.free + one.free, all.disks + one.disks};
    }
    return used_share(all) < kReturnsBelow;
}

// Programs can set the mtime, but not the ctime.
Stage Stages::of(const ChunkRow& row, uint32_t floor) const {
    // A spare chunk keeps the policy of the file that it was ordered with.
    const auto owner = row.reached.sequence == 0 ? leader_.state.inode(row.owner) : std::nullopt;
    if (owner && may_hold_spares(*owner)) return {{}, row.wanted, row.storage_class};
    const std::optional<ChunkPolicy> own = policies_.of(row);
    std::vector<ChunkRow> family;
    if ((!own || own->policy.cold_replicas != 0 ||
         own->policy.hot_class != own->policy.final_class()) &&
        !leader_.state.relatives(row, 1).empty())
        family = newest_in_family(leader_, row);
    const std::optional<ChunkPolicy> files = own ? own : files_of(row, family);
    if (!files) return {{}, row.wanted, row.storage_class};
    const Policy& policy = files->policy;
    Stage stage{policy, row.wanted, policy.final_class()};
    if (row.is_coded()) return stage;

    if (policy.has_cold_stage()) {
        stage.cold_at = files->changed + policy.cold;
        stage.is_written = is_written(files->newest_file);
        bool has_left = row.storage_class == policy.cold_class;
        for (const ChunkRow& other : family) {
            const auto theirs = other.is_coded() ? std::nullopt : policies_.of(other);
            if (!theirs || theirs->policy != policy) continue;
            stage.cold_at = std::max(stage.cold_at, theirs->changed + policy.cold);
            stage.is_written = stage.is_written || is_written(theirs->newest_file);
            has_left = has_left || other.storage_class == policy.cold_class;
        }
        stage.is_warm = stage.is_written || now() < stage.cold_at;
        const bool may_stay = has_left && policy.hot_class && policy.cold_class;
        if (stage.is_warm && (!may_stay || has_ample_space(row, policy.hot_class)))
            stage.storage_class = policy.hot_class;
    }
    // Relatives would stop sharing blocks. A policy that leads away from hdd would undo the move.
    stage.yields_class = !own && family.empty() && row.storage_class &&
                         (policy.hot_class != kHdd || policy.final_class() == kHdd) &&
                         is_in_trash(row.last_owner);
    if (stage.yields_class && row.storage_class == kHdd) stage.storage_class = kHdd;
    if (own) {
        stage.wanted = std::max({stage.is_warm ? policy.replicas : policy.final_replicas(),
                                 floor,
                                 leader_.state.cluster().min_write_replicas});
    }
    return stage;
}

}  // namespace lumeofs::metad

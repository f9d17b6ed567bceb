// SPDX-License-Identifier: Apache-2.0
// The records of the cluster's map, and those by which a volume follows group 0.
//
//   record      kind      node     word         amount
//   MapVersion  map       version  a MapChange
//   Followed    followed                        standing
//
// A volume's own number is the amount of the kind `group`, which only its bootstrap writes.
// Pure.
#pragma once

#include <functional>
#include <optional>
#include <vector>

#include "metad/namespace/records/records.h"

namespace lumeofs::metad::record {

// One change of the map (metad/leader/volume_map.h).
struct MapVersion {
    uint64_t version = 0;
    wire::MapChangeT change = {};
    Nanos since = 0;

    static std::vector<MapVersion> load_all(const Records& records);  // without invalid ones
    RecordChange save() const;
    // The key includes the stored bytes, which another release may have encoded differently.
    // Nothing unless it was loaded from these records.
    std::optional<RecordChange> erase(const Records& records) const;
};

// How far a volume has followed group 0.
struct Followed {
    uint64_t standing = 0;  // see ClusterView::standing()

    static Followed load(const Records& records);  // 0 if none is stored
    RecordChange save() const;
};

// A volume copies these records from group 0: Maintenance, Decommission, RemovedChunkd,
// RepairSpeed, Format and Setting.
struct FollowStep {
    RecordChange change;
    NodeId removed_chunkd = {};  // set if the change saves a RemovedChunkd
};
// Nothing if the volume is up to date. It skips the removal of a chunkd that it does not know.
std::optional<FollowStep> next_follow_step(const Records& cluster,
                                           const Records& volume,
                                           const std::function<bool(NodeId)>& knows_chunkd);

}  // namespace lumeofs::metad::record

// SPDX-License-Identifier: Apache-2.0
// Snapshots of volumes. A deleted snapshot is hidden at once, and removed when no volume uses it.
// Blocking. Lock order: a new volume, a snapshot, its volume, that one's directory.
#pragma once

#include "csi/controller/catalog.h"
#include "csi/controller/cluster.h"

namespace lumeofs::csi {

Result<SnapshotRecord> create_snapshot(const Operation& op,
                                       const std::string& id,
                                       const std::string& volume);
Status delete_snapshot(const Operation& op, const std::string& id);

// A clone is restored from a snapshot of this ID, which no request's name can yield.
inline std::string snapshot_for_clone(const std::string& clone) { return "clone." + clone; }
inline bool is_snapshot_for_clone(std::string_view id) { return id.starts_with("clone."); }

// Keeps `user.snapshot` until it is released.
Result<SnapshotRecord> hold_snapshot(const Operation& op, const VolumeRecord& user);
Status release_snapshot(const Operation& op, const VolumeRecord& user);

// Removes the directory of a deleted volume, unless it still has snapshots.
Status prune_volume_directory(const Operation& op, const std::string& id);

}  // namespace lumeofs::csi

// SPDX-License-Identifier: Apache-2.0
// The controller's state, in the directory that its key manages. This comment is the format.
//
//     volumes/ID               quota, policy, the snapshots csi-SNAPSHOT, and a VolumeRecord
//     volumes/ID/data          the files of the volume
//     snapshots/SNAPSHOT       a SnapshotRecord
//     snapshots/SNAPSHOT/ID    this volume shows the snapshot, or is being restored from it
//     removed/ID.INODE         a tree that awaits removal
//     capacity/HASH            an empty directory with a policy, to measure its free space
//
// A record is JSON in the attribute trusted.csi.record. It is written before the steps that it
// announces and again after them, and each step can be repeated. So a repeated call completes an
// interrupted one. trusted.csi.node names the node to which a single-node volume is attached.
// trusted.csi.claim names the claim that a volume was created for; only administrators read it.
// Blocking.
#pragma once

#include "client/remote/remote_fs.h"

namespace lumeofs::csi {

inline constexpr const char* kVolumesDirectory = "/volumes";
inline constexpr const char* kSnapshotsDirectory = "/snapshots";
inline constexpr const char* kRemovedDirectory = "/removed";
inline constexpr const char* kCapacityDirectory = "/capacity";
inline constexpr const char* kAttachedNodeAttribute = "trusted.csi.node";
inline constexpr const char* kClaimAttribute = "trusted.csi.claim";

// An absent volume keeps its directory for as long as that has snapshots.
enum class RecordState : uint8_t { absent, creating, ready, deleting };

struct VolumeRecord {
    static Result<VolumeRecord> load(client::RemoteFs& fs, const std::string& id);
    static Result<VolumeRecord> load_ready(client::RemoteFs& fs, const std::string& id);
    Status save(client::RemoteFs& fs) const;  // also creates the directory
    std::string directory() const { return kVolumesDirectory + ("/" + id); }
    // The quota; 0 if an administrator has removed it.
    Result<uint64_t> capacity(client::RemoteFs& fs) const;
    Status set_capacity(client::RemoteFs& fs, uint64_t bytes) const;

    std::string id;
    RecordState state = RecordState::absent;
    Json request = {};  // VolumeSpec::identity()
    uint64_t initial_bytes = 0;
    std::string snapshot = {};    // that it shows, or was filled from
    bool shows_snapshot = false;  // it has no files of its own
    uint64_t job = 0;             // that fills it
    std::string files = {};       // the directory that nodes mount
    std::string mount_path = {};  // the same, as in a mount's source
    std::string key_holder = {};  // "node NAME" or "all nodes", once it was attached
};

struct SnapshotRecord {
    static Result<SnapshotRecord> load(client::RemoteFs& fs, const std::string& id);
    Status save(client::RemoteFs& fs) const;  // also creates the directory
    std::string directory() const { return kSnapshotsDirectory + ("/" + id); }
    std::string path() const { return VolumeRecord{volume}.directory() + "/.snap/csi-" + id; }

    std::string id;
    RecordState state = RecordState::absent;
    std::string volume = {};
    uint64_t bytes = 0;  // the volume's capacity at the time
    uint64_t created_seconds = 0;
};

Status create_catalog(client::RemoteFs& fs);
// Sorted. A missing directory has none.
Result<std::vector<std::string>> names_in(client::RemoteFs& fs, const std::string& directory);
// An empty value stands for no attribute.
Result<std::string> read_attribute(client::RemoteFs& fs,
                                   const std::string& path,
                                   const std::string& name);
Status write_attribute(client::RemoteFs& fs,
                       const std::string& path,
                       const std::string& name,
                       const std::string& value);

inline Status tolerate(Errc code, const Status& status) {
    return status.code() == code ? Status() : status;
}

}  // namespace lumeofs::csi

// SPDX-License-Identifier: Apache-2.0
#include "csi/controller/snapshots.h"

#include "common/base/log.h"

namespace lumeofs::csi {
namespace {

// The functions here need the snapshot's lock.
Status remove_snapshot_if_unused(const Operation& op, const SnapshotRecord& snapshot) {
    LFS_ASSIGN(const auto users, names_in(op.fs(), snapshot.directory()));
    if (!users.empty()) return {};
    if (!snapshot.volume.empty()) {
        LFS_TRY(tolerate(Errc::noent, op.fs().remove_directory(snapshot.path())));
        LFS_TRY(prune_volume_directory(op, snapshot.volume));
    }
    return tolerate(Errc::noent, op.fs().remove_directory(snapshot.directory()));
}

Status discard_snapshot(const Operation& op, SnapshotRecord snapshot) {
    if (snapshot.state != RecordState::absent) {
        snapshot.state = RecordState::deleting;
        LFS_TRY(snapshot.save(op.fs()));
    }
    return remove_snapshot_if_unused(op, snapshot);
}

Status take_snapshot(const Operation& op, const std::string& source, SnapshotRecord& snapshot) {
    LFS_ASSIGN(const auto held, op.lock("volume", source));
    LFS_ASSIGN(const VolumeRecord volume, VolumeRecord::load_ready(op.fs(), source));
    if (volume.shows_snapshot)
        return Status(Errc::inval,
                      "volume " + source + " already shows the snapshot " + volume.snapshot);
    snapshot.state = RecordState::creating;
    snapshot.volume = source;
    LFS_ASSIGN(snapshot.bytes, volume.capacity(op.fs()));
    LFS_TRY(snapshot.save(op.fs()));
    // An interrupted call may have left one, which would be older than the reported time.
    LFS_TRY(tolerate(Errc::noent, op.fs().remove_directory(snapshot.path())));
    LFS_TRY(op.fs().make_directory(snapshot.path(), 0755));
    LFS_ASSIGN(const client::Attr saved, op.fs().find(snapshot.directory()));
    snapshot.created_seconds = static_cast<uint64_t>(saved.ctime_ns / kSecond);
    snapshot.state = RecordState::ready;
    LFS_TRY(snapshot.save(op.fs()));
    LFS_LOG(info, "created snapshot {} of volume {}", snapshot.id, source);
    return {};
}

}  // namespace

Result<SnapshotRecord> create_snapshot(const Operation& op,
                                       const std::string& id,
                                       const std::string& volume) {
    LFS_ASSIGN(const auto held, op.lock("snapshot", id));
    LFS_ASSIGN(SnapshotRecord snapshot, SnapshotRecord::load(op.fs(), id));
    if (snapshot.state == RecordState::deleting) {
        LFS_TRY(remove_snapshot_if_unused(op, snapshot));
        LFS_ASSIGN(snapshot, SnapshotRecord::load(op.fs(), id));
    }
    if (snapshot.state == RecordState::deleting)
        return Status(Errc::exist, "a volume still uses a deleted snapshot named " + id);
    if (snapshot.state != RecordState::absent && snapshot.volume != volume)
        return Status(Errc::exist, "snapshot " + id + " belongs to volume " + snapshot.volume);
    if (snapshot.state == RecordState::ready) return snapshot;
    const Status taken = take_snapshot(op, volume, snapshot);
    if (taken.is_ok()) return snapshot;
    if (may_be_in_progress(taken.code()) || discard_snapshot(op, snapshot).is_ok()) return taken;
    return to_be_repeated(taken);
}

Status delete_snapshot(const Operation& op, const std::string& id) {
    LFS_ASSIGN(const auto held, op.lock("snapshot", id));
    LFS_ASSIGN(const SnapshotRecord snapshot, SnapshotRecord::load(op.fs(), id));
    return discard_snapshot(op, snapshot);
}

Result<SnapshotRecord> hold_snapshot(const Operation& op, const VolumeRecord& user) {
    LFS_ASSIGN(const auto held, op.lock("snapshot", user.snapshot));
    LFS_ASSIGN(const SnapshotRecord snapshot, SnapshotRecord::load(op.fs(), user.snapshot));
    if (snapshot.state != RecordState::ready) {
        LFS_ASSIGN(const auto users, names_in(op.fs(), snapshot.directory()));
        if (users.empty()) return Status(Errc::not_found, "there is no snapshot " + snapshot.id);
    }
    LFS_TRY(op.fs().make_directory(snapshot.directory() + "/" + user.id, 0755));
    return snapshot;
}

Status release_snapshot(const Operation& op, const VolumeRecord& user) {
    if (user.snapshot.empty()) return {};
    LFS_ASSIGN(const auto held, op.lock("snapshot", user.snapshot));
    LFS_ASSIGN(const SnapshotRecord snapshot, SnapshotRecord::load(op.fs(), user.snapshot));
    LFS_TRY(tolerate(Errc::noent, op.fs().remove_directory(snapshot.directory() + "/" + user.id)));
    if (is_snapshot_for_clone(snapshot.id)) return discard_snapshot(op, snapshot);
    return snapshot.state == RecordState::deleting ? remove_snapshot_if_unused(op, snapshot)
                                                   : Status();
}

Status prune_volume_directory(const Operation& op, const std::string& id) {
    LFS_ASSIGN(const auto held, op.lock("directory", id));
    LFS_ASSIGN(const VolumeRecord volume, VolumeRecord::load(op.fs(), id));
    if (volume.state != RecordState::absent) return {};
    return tolerate(Errc::notempty,
                    tolerate(Errc::noent, op.fs().remove_directory(volume.directory())));
}

}  // namespace lumeofs::csi

// SPDX-License-Identifier: Apache-2.0
#include "csi/controller/volumes.h"

#include "common/base/inode_flags.h"
#include "common/base/log.h"
#include "csi/controller/snapshots.h"
#include "csi/controller/volume_files.h"
#include "csi/controller/volume_keys.h"

namespace lumeofs::csi {
namespace {

// Checks the source, and changes nothing.
Result<VolumeRecord> plan_volume(const Operation& op, const VolumeSpec& spec) {
    VolumeRecord volume{spec.id, RecordState::creating, spec.identity()};
    volume.files = volume.directory() + "/data";
    uint64_t source_bytes = 0;
    if (!spec.source_volume.empty()) {
        LFS_ASSIGN(const auto source, VolumeRecord::load_ready(op.fs(), spec.source_volume));
        LFS_ASSIGN(source_bytes, source.capacity(op.fs()));
        volume.snapshot = source.shows_snapshot ? source.snapshot : snapshot_for_clone(spec.id);
    } else if (!spec.source_snapshot.empty()) {
        LFS_ASSIGN(const auto source, SnapshotRecord::load(op.fs(), spec.source_snapshot));
        if (source.state != RecordState::ready || is_snapshot_for_clone(source.id))
            return Status(Errc::not_found, "there is no snapshot " + source.id);
        source_bytes = source.bytes;
        volume.snapshot = source.id;
        volume.shows_snapshot = spec.is_read_only;
        if (volume.shows_snapshot) volume.files = source.path() + "/data";
    }
    LFS_ASSIGN(volume.initial_bytes, spec.size.choose(source_bytes));
    return volume;
}

Status check_same_request(const Operation& op, const VolumeSpec& spec, const VolumeRecord& volume) {
    if (volume.request.compact() != spec.identity().compact())
        return Status(Errc::exist,
                      "a volume of that name has other parameters: " + volume.request.compact());
    if (volume.shows_snapshot && !spec.is_read_only)
        return Status(Errc::exist, "a volume of that name is read-only");
    LFS_ASSIGN(
        const uint64_t bytes,
        volume.state == RecordState::ready ? volume.capacity(op.fs()) : volume.initial_bytes);
    if (spec.size.contains(bytes)) return {};
    return Status(Errc::exist, fmt::format("a volume of that name has {} bytes", bytes));
}

Status provide_files(const Operation& op, const VolumeSpec& spec, VolumeRecord& volume) {
    if (volume.snapshot.empty()) {
        LFS_ASSIGN(const client::Attr top, op.fs().make_directory(volume.files, 0755));
        client::SetAttrs for_any_user;
        for_any_user.mode = 0777;
        return op.fs().set_attributes(top.ino, for_any_user).status();
    }
    if (is_snapshot_for_clone(volume.snapshot))
        LFS_TRY(create_snapshot(op, volume.snapshot, spec.source_volume));
    LFS_ASSIGN(const SnapshotRecord snapshot, hold_snapshot(op, volume));
    return volume.shows_snapshot ? Status() : restore_files(op, snapshot, volume);
}

// The quota comes after the files, since a source can be slightly over its own.
Status build_volume(const Operation& op, const VolumeSpec& spec, VolumeRecord& volume) {
    const auto set_rule = [&](std::string_view name, const std::string& value) {
        return write_attribute(op.fs(), volume.directory(), std::string(name), value);
    };
    {
        LFS_ASSIGN(const auto held, op.lock("directory", volume.id));
        LFS_TRY(volume.save(op.fs()));
    }
    LFS_TRY(set_rule(kClaimAttribute, spec.claim));
    LFS_TRY(set_rule(kPolicyName, spec.rules.policy));
    // The trash is outside the quota, so it is not inherited.
    LFS_TRY(set_rule(kTrashName, spec.rules.trash.empty() ? "0" : spec.rules.trash));
    LFS_TRY(provide_files(op, spec, volume));
    LFS_TRY(set_rule(kQuotaInodesName, spec.rules.inodes));
    LFS_TRY(volume.set_capacity(op.fs(), volume.initial_bytes));
    LFS_ASSIGN(volume.mount_path, issue_volume_key(op, volume));
    volume.state = RecordState::ready;
    LFS_TRY(volume.save(op.fs()));
    LFS_LOG(info, "created volume {} with {} bytes", volume.id, volume.initial_bytes);
    return {};
}

// Needs the volume's lock. The policy stays, for the data of remaining snapshots.
Status destroy_volume(const Operation& op, const std::string& id) {
    LFS_ASSIGN(VolumeRecord volume, VolumeRecord::load(op.fs(), id));
    if (volume.state != RecordState::absent) {
        volume.state = RecordState::deleting;
        LFS_TRY(volume.save(op.fs()));
        LFS_TRY(revoke_volume_key(op, id));
        LFS_TRY(discard_files(op, volume));
        LFS_TRY(release_snapshot(op, volume));
        for (const std::string_view name : {kQuotaBytesName, kQuotaInodesName})
            LFS_TRY(write_attribute(op.fs(), volume.directory(), std::string(name), ""));
        LFS_TRY(VolumeRecord{id}.save(op.fs()));
        LFS_LOG(info, "deleted volume {}", id);
    }
    return prune_volume_directory(op, id);
}

// A directory that has files but no record is not the driver's to hand out or to delete.
Status check_directory_unused(const Operation& op, const VolumeRecord& volume) {
    LFS_ASSIGN(const auto names, names_in(op.fs(), volume.directory()));
    if (names.empty()) return {};
    return Status(Errc::exist, volume.directory() + " has files that the driver did not create");
}

}  // namespace

Result<VolumeRecord> create_volume(const Operation& op, const VolumeSpec& spec) {
    LFS_ASSIGN(const auto held, op.lock("volume", spec.id));
    const Result<VolumeRecord> stored = VolumeRecord::load(op.fs(), spec.id);
    LFS_TRY(to_be_repeated(stored.status()));
    VolumeRecord volume = *stored;
    if (volume.state == RecordState::creating || volume.state == RecordState::ready) {
        LFS_TRY(check_same_request(op, spec, volume));
    } else {
        LFS_TRY(to_be_repeated(destroy_volume(op, spec.id)));
        LFS_TRY(check_directory_unused(op, volume));
        LFS_ASSIGN(volume, plan_volume(op, spec));
    }
    const Status built =
        volume.state == RecordState::ready ? Status() : build_volume(op, spec, volume);
    if (!built.is_ok()) {
        const bool is_undone =
            !may_be_in_progress(built.code()) && destroy_volume(op, spec.id).is_ok();
        return is_undone ? built : to_be_repeated(built);
    }
    if (!volume.shows_snapshot) LFS_TRY(to_be_repeated(release_snapshot(op, volume)));
    return volume;
}

Status delete_volume(const Operation& op, const std::string& id) {
    LFS_ASSIGN(const auto held, op.lock("volume", id));
    const auto node = read_attribute(op.fs(), VolumeRecord{id}.directory(), kAttachedNodeAttribute);
    LFS_TRY(tolerate(Errc::noent, node.status()));
    if (node && !node->empty())
        return Status(Errc::conflict, "volume " + id + " is attached to node " + *node);
    return destroy_volume(op, id);
}

Result<uint64_t> expand_volume(const Operation& op, const std::string& id, const SizeRange& size) {
    LFS_ASSIGN(const auto held, op.lock("volume", id));
    LFS_ASSIGN(const VolumeRecord volume, VolumeRecord::load_ready(op.fs(), id));
    LFS_ASSIGN(const uint64_t bytes, volume.capacity(op.fs()));
    if (size.contains(bytes)) return bytes;
    if (bytes > size.least)
        return Status(Errc::range,
                      fmt::format("volume {} has {} bytes and cannot shrink", id, bytes));
    LFS_TRY(volume.set_capacity(op.fs(), size.least));
    LFS_LOG(info, "expanded volume {} to {} bytes", id, size.least);
    return size.least;
}

Result<uint64_t> free_capacity(const Operation& op, const std::string& policy) {
    std::string path = kVolumesDirectory;
    if (!policy.empty()) {
        LFS_ASSIGN(const std::string name, id_for_name(policy));
        path = kCapacityDirectory + ("/" + name);
        LFS_TRY(tolerate(Errc::exist, op.fs().make_directory(path, 0700).status()));
        LFS_ASSIGN(const std::string current,
                   read_attribute(op.fs(), path, std::string(kPolicyName)));
        if (current != policy)
            LFS_TRY(write_attribute(op.fs(), path, std::string(kPolicyName), policy));
    }
    LFS_ASSIGN(const client::Attr directory, op.fs().find(path));
    LFS_ASSIGN(const client::StatFs space, op.fs().statfs(directory.ino));
    return space.free_bytes;
}

}  // namespace lumeofs::csi

// SPDX-License-Identifier: Apache-2.0
#include "chunkd/service/disk_check.h"

#include "chunkd/store/chunk_store.h"
#include "common/env/legacy_data.h"

namespace lumeofs::chunkd {

Result<bool> holds_store(FileSystem& fs, const std::string& dir) {
    return fs.exists(dir + "/store/identity");
}

Status check_candidate(FileSystem& fs,
                       EncryptionGate& encryption,
                       const NodeIdentity& identity,
                       const DiskCandidate& disk) {
    using enum DiskCandidate::Contents;
    const std::string parent = parent_dir(disk.dir);
    LFS_ASSIGN(const bool has_parent, fs.exists(parent));
    if (!has_parent)
        return Status(Errc::noent, parent + " does not exist on this server: mount the disk there");
    const Status allowed = encryption.check(disk.dir);
    LFS_TRY(allowed.code() == Errc::again ? Status(Errc::conflict, allowed.text()) : allowed);
    LFS_ASSIGN(const bool exists, fs.exists(disk.dir));
    LFS_ASSIGN(const bool is_used, holds_store(fs, disk.dir));
    if (is_used && disk.expected == empty) {
        return Status(Errc::conflict,
                      disk.dir +
                          " still holds a LumeoFS disk. Mount the new one, or use this one "
                          "again with `lumeofs disk add`");
    }
    if (!is_used && disk.expected == used) {
        return Status(Errc::conflict,
                      disk.dir +
                          " does not hold its disk. Mount that, or accept an empty one in "
                          "its place with `lumeofs disk replace`");
    }
    LFS_TRY(refuse_legacy_data(fs, {disk.dir}));
    LFS_TRY(identity.check_owner(disk.dir));
    // A removed directory may lie below the mount point of its successor.
    if (!disk.anyway &&
        (!is_used || store::holds_one_of(fs, disk.dir + "/store", disk.removed_uuids))) {
        FileSystemsInUse in_use = disk.file_systems;
        LFS_TRY(claim_file_system(fs, exists ? disk.dir : parent, &in_use));
    }
    Status made = fs.make_dirs(disk.dir + "/store");
    if (made.code() != Errc::rofs) return made;
    return Status(Errc::conflict,
                  disk.dir +
                      " is read-only for the chunk server. Check the mount options; the "
                      "systemd unit also forbids /boot, /etc, /tmp, /usr and /var/tmp");
}

}  // namespace lumeofs::chunkd

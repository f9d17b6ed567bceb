// SPDX-License-Identifier: Apache-2.0
#include "chunkd/service/disk_check.h"

#include <fmt/format.h>

#include "common/env/legacy_data.h"

namespace lumeofs::chunkd {
namespace {

// A mount point without its disk looks like an empty disk.
Status check_own_file_system(FileSystem& fs, const DiskCandidate& disk, const std::string& place) {
    LFS_ASSIGN(const DiskSpace space, fs.space(place));
    std::map<uint64_t, std::string> taken = disk.file_systems;
    if (const auto root = fs.space("/")) taken.emplace(root->file_system, "/");
    const auto other = taken.find(space.file_system);
    if (space.file_system == 0 || other == taken.end()) return ok_status();
    return Status(Errc::conflict,
                  fmt::format("{} is on the same file system as {}. Mount the disk first, or add "
                              "--anyway if this is intended",
                              place,
                              other->second));
}

}  // namespace

Result<bool> holds_store(FileSystem& fs, const std::string& dir) {
    return fs.exists(dir + "/store/identity");
}

Status check_candidate(FileSystem& fs, const NodeIdentity& identity, const DiskCandidate& disk) {
    using enum DiskCandidate::Contents;
    const std::string parent = parent_dir(disk.dir);
    LFS_ASSIGN(const bool has_parent, fs.exists(parent));
    if (!has_parent)
        return Status(Errc::noent, parent + " does not exist on this server: mount the disk there");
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
    if (!is_used && !disk.anyway)
        LFS_TRY(check_own_file_system(fs, disk, exists ? disk.dir : parent));
    Status made = fs.make_dirs(disk.dir + "/store");
    if (made.code() != Errc::rofs) return made;
    return Status(Errc::conflict,
                  disk.dir +
                      " is read-only for the chunk server. Check the mount options; the "
                      "systemd unit also forbids /boot, /etc, /tmp, /usr and /var/tmp");
}

}  // namespace lumeofs::chunkd

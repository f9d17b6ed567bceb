// SPDX-License-Identifier: Apache-2.0
#include "common/backup/target.h"

#include <fmt/format.h>
#include <mntent.h>
#include <sys/xattr.h>

#include <array>
#include <filesystem>

#include "common/base/cluster_id.h"

namespace lumeofs::backup {
namespace {

// "" if another kind of file system is uppermost at the path.
std::string lumeofs_mount_of(const std::string& path) {
    FILE* const table = setmntent("/proc/self/mounts", "re");
    if (table == nullptr) return "";
    std::string deepest;
    bool is_lumeofs = false;
    mntent entry{};
    std::array<char, 16'384> line{};
    while (getmntent_r(table, &entry, line.data(), line.size()) != nullptr) {
        const std::string point = entry.mnt_dir;
        if (point.size() < deepest.size() || !(path + "/").starts_with(point + "/")) continue;
        deepest = point;
        is_lumeofs = std::string_view(entry.mnt_type) == "fuse.lumeofs";
    }
    endmntent(table);
    return is_lumeofs ? deepest : "";
}

}  // namespace

Status check_target(const std::string& dir, const std::function<std::string()>& cluster_id) {
    std::error_code error;
    const std::string resolved = std::filesystem::weakly_canonical(dir, error);
    const std::string mount = lumeofs_mount_of(error ? dir : resolved);
    if (mount.empty()) return {};
    std::array<char, 64> id{};
    const bool is_named = getxattr(mount.c_str(), kClusterAttribute, id.data(), id.size() - 1) > 0;
    if (const std::string own = cluster_id(); is_named && !own.empty() && own != id.data())
        return {};
    return Status(Errc::inval,
                  fmt::format("{} is on the LumeoFS mount {}, so the backup would be lost with the "
                              "cluster: choose independent storage{}",
                              dir,
                              mount,
                              is_named ? "" : ". If that is another cluster, remount it"));
}

}  // namespace lumeofs::backup

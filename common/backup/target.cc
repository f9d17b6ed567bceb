// SPDX-License-Identifier: Apache-2.0
#include "common/backup/target.h"

#include <fmt/format.h>
#include <sys/xattr.h>

#include <array>
#include <filesystem>

#include "common/base/cluster_id.h"
#include "common/env/mount_table.h"

namespace lumeofs::backup {
namespace {

Status check_outside_cluster(const std::string& dir,
                             const std::function<std::string()>& cluster_id) {
    std::error_code error;
    const std::string resolved = std::filesystem::weakly_canonical(dir, error);
    const std::vector<HostMount> table = read_mount_table();
    const HostMount* found = lumeofs_mount_at(table, error ? dir : resolved);
    if (found == nullptr) return {};
    const std::string& mount = found->point;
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

}  // namespace

Status check_target(const std::string& dir,
                    const std::function<std::string()>& cluster_id,
                    EncryptionGate* encryption) {
    LFS_TRY(check_outside_cluster(dir, cluster_id));
    const Status allowed = encryption == nullptr ? ok_status() : encryption->check(dir);
    return allowed.code() == Errc::again ? Status(Errc::inval, allowed.text()) : allowed;
}

}  // namespace lumeofs::backup

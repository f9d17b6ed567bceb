// SPDX-License-Identifier: Apache-2.0
#include "csi/node/volume_group.h"

#include <dirent.h>
#include <fcntl.h>
#include <sys/stat.h>
#include <sys/xattr.h>
#include <unistd.h>

#include <cerrno>
#include <cstddef>
#include <memory>
#include <vector>

#include "common/admin/figures.h"
#include "common/base/acl.h"
#include "common/base/words.h"
#include "csi/node/host_mounts.h"

namespace lumeofs::csi {
namespace {

// Each level holds a descriptor. No deeper file has a path within PATH_MAX.
constexpr size_t kGroupWalkDepthMax = 2'048;

using OpenDirectory = std::unique_ptr<DIR, int (*)(DIR*)>;

std::string descriptor_path(int fd) { return "/proc/self/fd/" + std::to_string(fd); }

mode_t mode_with_group(const struct stat& file) {
    return file.st_mode | (S_ISDIR(file.st_mode) ? S_ISGID | 0770 : 0660);
}

bool suits_group(const struct stat& file, gid_t group) {
    return file.st_gid == group && file.st_mode == mode_with_group(file);
}

// False with errno. With an ACL, the mode's group bits are only the mask of the group's own entry.
bool widen_group_entry(int fd, const char* name, uint16_t rights) {
    const std::string path = descriptor_path(fd);
    Bytes value(Acl::kBytesMax);
    const ssize_t size = getxattr(path.c_str(), name, value.data(), value.size());
    if (size < 0) return errno == ENODATA || errno == EOPNOTSUPP;
    std::optional<Acl> acl = Acl::parse({value.data(), static_cast<size_t>(size)});
    if (!acl) {
        errno = EINVAL;
        return false;
    }
    if (!acl->grant_to_group(rights)) return true;
    value = acl->bytes();
    return setxattr(path.c_str(), name, value.data(), value.size(), 0) == 0;
}

// False with errno. A change of group clears setuid, which the mode then restores.
bool give_to_group(int fd, const struct stat& file, gid_t group) {
    if (file.st_gid != group && fchownat(fd, "", static_cast<uid_t>(-1), group, AT_EMPTY_PATH) != 0)
        return false;
    if (S_ISLNK(file.st_mode)) return true;
    const uint16_t rights = S_ISDIR(file.st_mode) ? 07 : 06;
    if (!widen_group_entry(fd, "system.posix_acl_access", rights)) return false;
    if (S_ISDIR(file.st_mode) && !widen_group_entry(fd, "system.posix_acl_default", rights))
        return false;
    return suits_group(file, group) ||
           chmod(descriptor_path(fd).c_str(), mode_with_group(file) & ALLPERMS) == 0;
}

// A file may have been removed meanwhile, or be immutable.
Status unless_skippable() {
    if (errno == ENOENT || errno == ESTALE || errno == EPERM) return {};
    return system_failure("apply fsGroup to a file of the volume");
}

// Appends a directory to `stack`.
Status visit_for_group(int fd, dev_t device, gid_t group, std::vector<OpenDirectory>& stack) {
    struct stat file = {};
    if (fd < 0 || fstat(fd, &file) != 0) return unless_skippable();
    if (file.st_dev != device) return {};
    if (!give_to_group(fd, file, group)) LFS_TRY(unless_skippable());
    if (!S_ISDIR(file.st_mode) || stack.size() >= kGroupWalkDepthMax) return {};
    DIR* const opened = opendir(descriptor_path(fd).c_str());
    if (opened == nullptr) return unless_skippable();
    stack.emplace_back(opened, closedir);
    return {};
}

}  // namespace

Result<std::optional<gid_t>> parse_volume_group(const std::string& text) {
    if (text.empty()) return std::optional<gid_t>();
    const uint64_t group = parse_number(text).value_or(UINT64_MAX);
    if (group >= static_cast<gid_t>(-1))
        return Status(Errc::inval, "volume_mount_group must be a numeric group ID");
    return std::optional(static_cast<gid_t>(group));
}

Status set_volume_group(const std::string& root, gid_t group) {
    std::vector<OpenDirectory> stack;
    DIR* const top = stack.emplace_back(opendir(root.c_str()), closedir).get();
    struct stat found = {};
    if (top == nullptr || fstat(dirfd(top), &found) != 0) return system_failure("open " + root);
    // An application may have narrowed the root's mode, which is no reason for a walk.
    const bool needs_walk = found.st_gid != group || (found.st_mode & S_ISGID) == 0;
    while (needs_walk) {
        DIR* const directory = stack.back().get();
        errno = 0;
        const dirent* entry = readdir(directory);
        if (entry == nullptr) {
            if (errno != 0) LFS_TRY(unless_skippable());
            if (directory == top) break;
            stack.pop_back();
        } else if (const std::string_view name = entry->d_name; name != "." && name != "..") {
            const int fd = openat(dirfd(directory), entry->d_name, O_PATH | O_NOFOLLOW | O_CLOEXEC);
            const Status visited = visit_for_group(fd, found.st_dev, group, stack);
            if (fd >= 0) close(fd);
            LFS_TRY(visited);
        }
    }
    if (needs_walk && fgetxattr(dirfd(top), kSyncAttribute, nullptr, 0) < 0)
        return system_failure("write back the changes for fsGroup");
    if (give_to_group(dirfd(top), found, group)) return {};
    return system_failure("apply fsGroup, which needs a key with root access");
}

}  // namespace lumeofs::csi

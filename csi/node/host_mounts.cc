// SPDX-License-Identifier: Apache-2.0
#include "csi/node/host_mounts.h"

#include <fcntl.h>
#include <sys/mount.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <climits>
#include <cstring>
#include <filesystem>

namespace lumeofs::csi {

Status system_failure(const std::string& action) {
    const int error = errno;
    const std::string text = "cannot " + action + ": " + std::strerror(error);
    if (error == ENOTCONN || error == ECONNABORTED) return {Errc::disconnected, text};
    const auto number = static_cast<uint16_t>(error);
    return {number != 0 && errc_known(number) ? static_cast<Errc>(number) : Errc::io, text};
}

Result<std::string> mount_point_of(const std::string& field, const std::string& path) {
    if (path.empty()) return Status(Errc::inval, field + " is required");
    if (path.size() >= PATH_MAX ||
        std::ranges::any_of(path, [](unsigned char c) { return c < ' '; }))
        return Status(Errc::inval, field + " is too long or has a control character");
    const std::filesystem::path given = path.substr(0, path.find_last_not_of('/') + 1);
    if (!given.is_absolute() || given != given.lexically_normal())
        return Status(Errc::inval, field + " must be an absolute path below /, without . or ..");
    std::error_code error;
    const std::filesystem::path parent =
        std::filesystem::weakly_canonical(given.parent_path(), error);
    if (error) return Status(Errc::inval, field + ": " + error.message());
    return (parent / given.filename()).string();
}

std::optional<HostMount> mounted_on(const std::string& path) {
    const std::vector<HostMount> table = read_mount_table();
    const HostMount* top = mount_at(table, path);
    if (top == nullptr || top->point != path) return std::nullopt;
    return *top;
}

bool is_read_only(const HostMount& mount) { return (mount.options + ",").starts_with("ro,"); }

std::string bind_mount_of(const HostMount& mount) {
    for (const HostMount& other : read_mount_table()) {
        if (other.device == mount.device && other.point != mount.point) return other.point;
    }
    return "";
}

Status create_mount_point(const std::string& path) {
    if (mkdir(path.c_str(), 0750) == 0) return {};
    if (errno == ENOENT || errno == ENOTDIR)
        return {Errc::inval, "the parent directory of " + path + " does not exist"};
    struct stat found = {};
    if (errno != EEXIST || lstat(path.c_str(), &found) != 0)
        return system_failure("create " + path);
    return S_ISDIR(found.st_mode) ? Status() : Status(Errc::inval, path + " is not a directory");
}

// The flag is set before the mount is attached: a remount would not propagate to the host.
Status bind_mount(const std::string& from, const std::string& to, bool read_only) {
    const int tree = open_tree(AT_FDCWD, from.c_str(), OPEN_TREE_CLONE | OPEN_TREE_CLOEXEC);
    if (tree < 0) return system_failure("copy the mount on " + from);
    mount_attr flags = {};
    flags.attr_set = MOUNT_ATTR_RDONLY;
    Status status;
    if (read_only && mount_setattr(tree, "", AT_EMPTY_PATH, &flags, sizeof flags) != 0) {
        status = system_failure("make a bind mount read-only, which needs Linux 5.12");
    } else if (move_mount(tree, "", AT_FDCWD, to.c_str(), MOVE_MOUNT_F_EMPTY_PATH) != 0) {
        status = system_failure("mount on " + to);
    }
    close(tree);
    return status;
}

Status unmount_lumeofs(const std::string& path, bool aborts) {
    while (const std::optional<HostMount> top = mounted_on(path)) {
        if (top->type != kMountType)
            return {Errc::conflict,
                    "a file system of type " + top->type + " is mounted on " + path};
        if (umount2(path.c_str(), UMOUNT_NOFOLLOW | MNT_DETACH | (aborts ? MNT_FORCE : 0)) != 0)
            return system_failure("unmount " + path);
    }
    return {};
}

}  // namespace lumeofs::csi

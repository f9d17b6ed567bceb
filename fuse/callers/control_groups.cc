// SPDX-License-Identifier: Apache-2.0
#include "fuse/callers/control_groups.h"

#include <sys/stat.h>

#include <fstream>
#include <vector>

#include "fuse/callers/pidfd.h"

namespace lumeofs::fusefs {
namespace {

uint64_t unless_root_group(uint64_t id) { return id == 1 ? 0 : id; }

// Never freed, because a side thread may still read it at the exit.
const std::vector<HostMount>& cgroup2_mounts() {
    static const auto* const mounts = [] {
        auto* all = new std::vector<HostMount>(read_mount_table());
        std::erase_if(*all, [](const HostMount& mount) { return mount.type != "cgroup2"; });
        return all;
    }();
    return *mounts;
}

std::optional<uint64_t> group_id_at(const HostMount& mount, const std::string& directory) {
    struct stat found = {};
    if (stat(directory.c_str(), &found) != 0 || found.st_dev != mount.device) return std::nullopt;
    return found.st_ino;
}

}  // namespace

std::optional<uint64_t> group_id_by_pidfd(const OwnedFd& pidfd) {
    PidfdInfo info = {};
    info.mask = PidfdInfo::kCgroup;
    if (!read_pidfd_info(pidfd, &info) || (info.mask & PidfdInfo::kCgroup) == 0)
        return std::nullopt;
    return unless_root_group(info.cgroup);
}

// The name of a group cannot contain a newline.
std::optional<std::string> group_path_of(pid_t thread) {
    std::ifstream groups("/proc/" + std::to_string(thread) + "/cgroup");
    for (std::string line; std::getline(groups, line);) {
        if (line.starts_with("0::")) return line.substr(3);
    }
    return std::nullopt;
}

std::optional<uint64_t> group_id_by_path(pid_t thread) {
    const std::optional<std::string> path = group_path_of(thread);
    for (const HostMount& mount : cgroup2_mounts()) {
        const auto directory = path ? group_directory(mount, *path) : std::nullopt;
        if (const auto id = directory ? group_id_at(mount, *directory) : std::nullopt)
            return unless_root_group(*id);
    }
    return std::nullopt;
}

// Both paths start at the root of our cgroup namespace, and may lead out of it with "/..".
std::optional<std::string> group_directory(const HostMount& mount, std::string_view path) {
    const std::string root = mount.root == "/" ? "/" : mount.root + "/";
    const std::string whole = std::string(path) + (path == "/" ? "" : "/");
    if (!whole.starts_with(root)) return std::nullopt;
    const std::string below = whole.substr(root.size());
    if (below.starts_with("../")) return std::nullopt;
    return mount.point + "/" + below;
}

}  // namespace lumeofs::fusefs

// SPDX-License-Identifier: Apache-2.0
#include "common/env/block_devices.h"

#include <fcntl.h>
#include <fmt/format.h>
#include <linux/btrfs.h>
#include <linux/magic.h>
#include <sys/ioctl.h>
#include <sys/sysmacros.h>
#include <sys/vfs.h>
#include <unistd.h>

#include <algorithm>
#include <filesystem>
#include <fstream>

namespace lumeofs {
namespace {

// Empty after an error: a part of the list must not pass for all of it.
std::vector<std::string> sysfs_entries(const std::string& dir) {
    std::vector<std::string> entries;
    std::error_code error;
    for (std::filesystem::directory_iterator at(dir, error), end; !error && at != end;
         at.increment(error))
        entries.push_back(at->path());
    if (error) return {};
    std::ranges::sort(entries);
    return entries;
}

// Empty on other file systems.
std::string btrfs_uuid(const std::string& dir) {
    struct statfs kind {};
    if (statfs(dir.c_str(), &kind) != 0 || static_cast<uint32_t>(kind.f_type) != BTRFS_SUPER_MAGIC)
        return "";
    const int fd = ::open(dir.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (fd < 0) return "";
    btrfs_ioctl_fs_info_args info{};
    const bool is_known = ioctl(fd, BTRFS_IOC_FS_INFO, &info) == 0;
    ::close(fd);
    std::string uuid;
    for (size_t i = 0; is_known && i < sizeof info.fsid; ++i) {
        if (i == 4 || i == 6 || i == 8 || i == 10) uuid += '-';
        uuid += fmt::format("{:02x}", info.fsid[i]);
    }
    return uuid;
}

}  // namespace

std::vector<std::string> block_devices_of(const std::string& dir,
                                          dev_t device,
                                          const std::string& sysfs) {
    if (major(device) != 0)
        return {fmt::format("{}/dev/block/{}:{}", sysfs, major(device), minor(device))};
    // btrfs reports an anonymous device.
    const std::string uuid = btrfs_uuid(dir);
    return uuid.empty() ? std::vector<std::string>() : btrfs_devices(uuid, sysfs);
}

std::vector<std::string> btrfs_devices(const std::string& uuid, const std::string& sysfs) {
    return sysfs_entries(fmt::format("{}/fs/btrfs/{}/devices", sysfs, uuid));
}

std::vector<std::string> devices_below(const std::string& device) {
    if (!device_attribute(device, "partition").empty()) return {device + "/.."};
    return sysfs_entries(device + "/slaves");
}

std::string device_attribute(const std::string& device, const std::string& name) {
    std::ifstream file(device + "/" + name);
    std::string line;
    std::getline(file, line);
    return line;
}

}  // namespace lumeofs

// SPDX-License-Identifier: Apache-2.0
#include "common/env/flash_detection.h"

#include <fmt/format.h>
#include <sys/sysmacros.h>

#include <filesystem>
#include <fstream>

#include "common/env/mount_table.h"

namespace lumeofs {
namespace {

// Such as "sda1", or empty. A service with a private /dev cannot resolve links there.
std::string mounted_device_name(const std::string& dir) {
    std::error_code error;
    const std::vector<HostMount> table = read_mount_table();
    const HostMount* mount = mount_at(table, std::filesystem::canonical(dir, error));
    if (mount == nullptr || !mount->source.starts_with("/dev/")) return "";
    return std::filesystem::weakly_canonical(mount->source, error).filename();
}

}  // namespace

bool is_on_flash(const std::string& dir, dev_t device, const std::string& sysfs) {
    // btrfs reports an anonymous device.
    const std::string entry =
        major(device) != 0 ? fmt::format("{}/dev/block/{}:{}", sysfs, major(device), minor(device))
                           : sysfs + "/class/block/" + mounted_device_name(dir);
    // A partition has no queue of its own.
    for (const char* attribute : {"/queue/rotational", "/../queue/rotational"}) {
        std::ifstream file(entry + attribute);
        if (file) return file.get() == '0';
    }
    return false;
}

}  // namespace lumeofs

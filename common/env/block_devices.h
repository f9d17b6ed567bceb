// SPDX-License-Identifier: Apache-2.0
// Finds the block devices of a file system, as their directories in sysfs. It never uses /dev,
// which the daemons' units hide. Blocking; thread-safe.
#pragma once

#include <sys/types.h>

#include <string>
#include <vector>

namespace lumeofs {

// `device`: st_dev of `dir`. Several for btrfs; none for ZFS, tmpfs or a network file system.
std::vector<std::string> block_devices_of(const std::string& dir,
                                          dev_t device,
                                          const std::string& sysfs = "/sys");
std::vector<std::string> btrfs_devices(const std::string& uuid, const std::string& sysfs);
// The devices that a mapped or RAID device consists of. For a partition, its disk.
std::vector<std::string> devices_below(const std::string& device);
// The first line of a file such as "dm/uuid"; empty if the device has none.
std::string device_attribute(const std::string& device, const std::string& name);

}  // namespace lumeofs

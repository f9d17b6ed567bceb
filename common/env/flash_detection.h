// SPDX-License-Identifier: Apache-2.0
// Tells flash from rotating disks, by the kernel's `rotational` attribute. Thread-safe.
#pragma once

#include <sys/types.h>

#include <string>

namespace lumeofs {

// `device`: st_dev of `dir`. False if no block device can be found, as on ZFS or tmpfs.
bool is_on_flash(const std::string& dir, dev_t device, const std::string& sysfs = "/sys");

}  // namespace lumeofs

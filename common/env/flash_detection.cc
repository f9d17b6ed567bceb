// SPDX-License-Identifier: Apache-2.0
#include "common/env/flash_detection.h"

#include <algorithm>

#include "common/env/block_devices.h"

namespace lumeofs {

bool is_on_flash(const std::string& dir, dev_t device, const std::string& sysfs) {
    const auto is_flash = [](const std::string& one) {
        const std::string own = device_attribute(one, "queue/rotational");
        // A partition has no queue of its own.
        return (own.empty() ? device_attribute(one, "../queue/rotational") : own) == "0";
    };
    const std::vector<std::string> devices = block_devices_of(dir, device, sysfs);
    return !devices.empty() && std::ranges::all_of(devices, is_flash);
}

}  // namespace lumeofs

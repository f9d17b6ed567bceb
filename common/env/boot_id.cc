// SPDX-License-Identifier: Apache-2.0
#include "common/env/boot_id.h"

#include <fstream>

namespace lumeofs {

std::string kernel_boot_id() {
    std::string id;
    std::ifstream("/proc/sys/kernel/random/boot_id") >> id;
    return id;
}

}  // namespace lumeofs

// SPDX-License-Identifier: Apache-2.0
// The random ID that the kernel draws at each boot. Unlike the machine ID, it differs in cloned
// images, and it is equal in the containers of one host unless their runtime replaces it.
// Thread-safe.
#pragma once

#include <string>

namespace lumeofs {

// Empty if /proc does not show it.
std::string kernel_boot_id();

}  // namespace lumeofs

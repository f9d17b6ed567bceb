// SPDX-License-Identifier: Apache-2.0
// A guard of a shared mount (common/admin/shared_mount.h): it stands by with copies of the mount's
// descriptors, and becomes the active guard by a live upgrade or after that one's death.
// single-thread.
#pragma once

#include <string>
#include <vector>

#include "common/admin/shared_mount.h"
#include "fuse/guard/guard.h"

namespace lumeofs::fusefs {

// `arguments` are the whole command line. Returns the exit status.
int run_shared_guard(std::vector<std::string> arguments);

}  // namespace lumeofs::fusefs

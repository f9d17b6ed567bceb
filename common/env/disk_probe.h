// SPDX-License-Identifier: Apache-2.0
// Tests a disk with a synced write of the file `path`, whose contents mean nothing. Blocking.
#pragma once

#include <string>

#include "common/env/file_system.h"

namespace lumeofs {

// A lack of space, memory or descriptors is no failure: such a disk must go on serving reads.
Status probe_disk(FileSystem& fs, const std::string& path);

}  // namespace lumeofs

// SPDX-License-Identifier: Apache-2.0
// Checks a new data disk: a mount point without its disk looks like an empty disk. Blocking.
#pragma once

#include <map>
#include <string>

#include "common/env/file_system.h"

namespace lumeofs {

using FileSystemsInUse = std::map<uint64_t, std::string>;  // DiskSpace::file_system, and a path

// Adds the file system of `dir` to `in_use`. conflict: it is there already, or is the root's.
Status claim_file_system(FileSystem& fs, const std::string& dir, FileSystemsInUse* in_use);

}  // namespace lumeofs

// SPDX-License-Identifier: Apache-2.0
#include "common/env/own_file_system.h"

#include <fmt/format.h>

namespace lumeofs {

Status claim_file_system(FileSystem& fs, const std::string& dir, FileSystemsInUse* in_use) {
    LFS_ASSIGN(const DiskSpace space, fs.space(dir));
    if (const auto root = fs.space("/")) in_use->emplace(root->file_system, "/");
    const auto [other, is_new] = in_use->emplace(space.file_system, dir);
    if (is_new || space.file_system == 0) return ok_status();
    return Status(Errc::conflict,
                  fmt::format("{} is on the same file system as {}. Mount the disk first, or add "
                              "--anyway if this is intended",
                              dir,
                              other->second));
}

}  // namespace lumeofs

// SPDX-License-Identifier: Apache-2.0
// The places of the client's own files on this host: its log and its disk cache. The client would
// wait for itself if it used a file in its own mount. Blocking.
#pragma once

#include <filesystem>

#include "fuse/kernel/mount_options.h"

namespace lumeofs::fusefs {

// Follows symbolic links, but asks the kernel nothing about the mount.
bool leads_into(const std::string& mount_point, const std::filesystem::path& path, int links = 40);

// The cache lives in the folder `lumeofs-cache` of cache_dir, which only this user can enter.
// Nothing touches the disk before the result's `prepare` runs, so a bad disk fails no mount.
client::DiskCacheOptions disk_cache_of(const MountOptions& options);

}  // namespace lumeofs::fusefs

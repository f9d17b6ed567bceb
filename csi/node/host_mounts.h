// SPDX-License-Identifier: Apache-2.0
// Mount points of the node. No call sends a request to a mount, so a stalled or dead one cannot
// block it. Thread-safe.
#pragma once

#include <optional>
#include <string>

#include "common/base/result.h"
#include "common/env/mount_table.h"

namespace lumeofs::csi {

// "cannot ACTION: …" with errno. A dead mount gives Errc::disconnected.
Status system_failure(const std::string& action);

// Checks a path of a request, and resolves the symbolic links above its last component.
Result<std::string> mount_point_of(const std::string& field, const std::string& path);
// The uppermost mount of any type whose mount point is `path`.
std::optional<HostMount> mounted_on(const std::string& path);
bool is_read_only(const HostMount& mount);
// Another mount point of the same file system, or "".
std::string bind_mount_of(const HostMount& mount);

// Requires: nothing is mounted there.
Status create_mount_point(const std::string& path);
Status bind_mount(const std::string& from, const std::string& to, bool read_only);
// Removes the LumeoFS mounts on `path`. `aborts` also ends the file system for all its other users.
Status unmount_lumeofs(const std::string& path, bool aborts);

}  // namespace lumeofs::csi

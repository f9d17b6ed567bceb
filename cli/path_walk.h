// SPDX-License-Identifier: Apache-2.0
// Where a path leads on this host: into a LumeoFS mount, to one that is missing, or elsewhere.
// Blocking; single-thread: main.
#pragma once

#include "cli/path_arguments.h"
#include "common/config/addresses.h"
#include "common/env/mount_table.h"

namespace lumeofs::cli {

struct PathWalk {
    const HostMount* mount = nullptr;  // null: the path enters none
    HostPath entry;                    // the leading names of the path that enter it
    HostPath end;                      // the whole path, with the links outside the mount followed
    bool ends_at_link = false;         // the path names a symbolic link into the mount
};

// `directory` is canonical. No LumeoFS mount is accessed, so a hung one cannot block this.
PathWalk walk_to_mount(const std::vector<HostMount>& table,
                       const HostPath& directory,
                       const HostPath& path,
                       bool reads_remote_links = true);
// The absolute `path` without links and dots. Its last names need not exist.
Result<std::string> canonical_host_path(const HostPath& path, bool follows_last);

struct MissingMount {
    std::string point;
    Source source;  // its path is that of the file that was asked for
};

// The LumeoFS entry of /etc/fstab that covers `path`, which is in no LumeoFS mount.
std::optional<MissingMount> missing_mount_at(const HostPath& path);
// Mounts an idle automount above `path`, as any program's access would.
void trigger_automount(const HostPath& path);

}  // namespace lumeofs::cli

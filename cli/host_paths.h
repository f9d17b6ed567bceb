// SPDX-License-Identifier: Apache-2.0
// Translates the paths of a command line that lie in a mount into paths of the file system, and
// directs the command to that mount's cluster and volume. docs/INPUT.md has the rules.
//
// A mount is identified by the numbers of its volume and of its root inode, because the names in
// its source may have been given to others since. If in doubt, the command is refused.
// Blocking; single-thread: main.
#pragma once

#include "cli/arguments.h"
#include "common/env/mount_table.h"

namespace lumeofs::cli {

// Contacts neither a mount nor a cluster unless a path, or the working directory that
// stands for one, lies in a mount.
// The original of a translated argument KEY is kept as "typed_KEY".
Result<Arguments> resolve_host_paths(const Arguments& typed);
// Chooses the servers and the key of the cluster that is mounted.
Result<Arguments> with_cluster_of(const HostMount& mount, Arguments typed);

}  // namespace lumeofs::cli

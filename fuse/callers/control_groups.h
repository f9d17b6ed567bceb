// SPDX-License-Identifier: Apache-2.0
// The control groups of threads, in the unified hierarchy (cgroup2), which hybrid hosts have too.
//
// A group is known by the kernel's id, which is also the inode number of its directory. A group
// that is created again with the same path has a new id. The root group is no service, container or
// session, and holds all processes of a host with only cgroup v1. So its id counts as 0, unknown.
// thread-safe.
#pragma once

#include <sys/types.h>

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "common/env/mount_table.h"
#include "fuse/kernel/owned_fd.h"

namespace lumeofs::fusefs {

// Never blocks. Nothing: the thread has ended, or the kernel is older than 6.13.
std::optional<uint64_t> group_id_by_pidfd(const OwnedFd& pidfd);

// These wait for the kernel's cgroup_mutex, and so need a side thread.
std::optional<std::string> group_path_of(pid_t thread);  // from the root of our cgroup namespace
// Nothing: the thread has ended, or no mount here shows its group.
std::optional<uint64_t> group_id_by_path(pid_t thread);

// The directory of the group `path` in a mount of cgroup2, if the mount is known to contain it.
std::optional<std::string> group_directory(const HostMount& mount, std::string_view path);

}  // namespace lumeofs::fusefs

// SPDX-License-Identifier: Apache-2.0
// System calls with which a thread of the client reaches the nodes of its own mount. They block
// until the loop answers. Those that open return a descriptor, or -1. thread-safe.
#pragma once

#include <fcntl.h>
#include <linux/openat2.h>
#include <sys/types.h>

#include <cstdint>
#include <string>

namespace lumeofs::fusefs {

inline constexpr uint64_t kInside = RESOLVE_BENEATH | RESOLVE_NO_XDEV;

// Names the calling thread, and gives it a descriptor table of its own that has only `kept`.
// The kernel ends a mount when /dev/fuse is closed. If client and guard are both killed, a thread
// that waits for the mount would otherwise keep the device open for ever.
bool separate_thread(const char* name, int kept = -1);

// It holds a trigger (fuse/sync), so it outlives a killed client until a successor has answered it.
inline constexpr char kTriggerThread[] = "lumeofs-sync";

// With this file system group, root's calls are known as replays in any client of the mount.
inline constexpr gid_t kReplayGroup = 4'294'921'286;
// For this thread alone. Unlike another user, another group costs no capability.
bool use_group(gid_t group);

// It follows no symbolic link.
int open_path(int from, const std::string& path, uint64_t resolve, uint64_t flags = 0);
// Root gets a copy of the mount, so that umount(8) does not find it busy.
int copy_mount(const std::string& mount_point);
int open_root(const std::string& mount_point);  // of such a copy, or else of the mount
// Wherever the kernel has it. Only root may.
int open_node(int mount, uint64_t number, uint32_t generation, int flags = O_PATH | O_DIRECTORY);
bool is_on(int descriptor, dev_t device);
uint64_t number_of(int descriptor);

}  // namespace lumeofs::fusefs

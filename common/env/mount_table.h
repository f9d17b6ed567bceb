// SPDX-License-Identifier: Apache-2.0
// The kernel's mount table, read with libmount. No mounted file system is accessed, so a hung
// mount cannot block these calls. Thread-safe.
#pragma once

#include <sys/types.h>

#include <string>
#include <vector>

namespace lumeofs {

inline constexpr const char* kOwnMountTable = "/proc/self/mountinfo";
inline constexpr const char* kMountType = "fuse.lumeofs";

struct HostMount {
    int id = 0;
    int parent = 0;
    dev_t device = 0;  // of the superblock: equal for bind mounts and btrfs subvolumes
    std::string point, type, source;
    std::string options;    // of the mount and of its superblock
    std::string root = {};  // the directory of its file system that is mounted
};

// Empty if the file cannot be read.
std::vector<HostMount> read_mount_table(const std::string& file = kOwnMountTable);

// The mount that the canonical `path` leads to, or null. It is never one that another mount hides.
const HostMount* mount_at(const std::vector<HostMount>& table, const std::string& path);
// The same, but null unless it is a LumeoFS mount.
const HostMount* lumeofs_mount_at(const std::vector<HostMount>& table, const std::string& path);

}  // namespace lumeofs

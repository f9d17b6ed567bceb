// SPDX-License-Identifier: Apache-2.0
// mount(2) itself, because libfuse 3.14 knows only some of its flags and no remount. Users who may
// not call it are served by libfuse and its fusermount3 (kernel_connection.cc).
#pragma once

#include "common/base/result.h"
#include "fuse/kernel/mount_options.h"

namespace lumeofs::fusefs {

// Whether this process may mount by itself, and what is asked for does not need fusermount3.
bool can_mount(const MountOptions& options);
// Mounts; answers the descriptor of /dev/fuse that serves the file system.
Result<int> mount_kernel(const MountOptions& options);
// This source is uppermost on the mount point, read-only if that is wanted, and alive.
bool is_mounted(const MountOptions& options);
bool is_unmounted(int device);
dev_t device_number(const std::string& mount_point);  // st_dev; 0 if it cannot be known
// By force: requests that nobody will answer any more end with an error.
void unmount_kernel(const MountOptions& options);
// `mount -o remount`: changes the flags that the options name. Other changes are an error.
Status remount_kernel(const MountOptions& options);

// The flags of the mount, as a remount has left them. Nobody tells a FUSE file system of one.
class MountFlags {
public:
    MountFlags(const MountOptions& options, bool is_mounted);
    // Checks for a remount once for each number of a request, which must have been read already.
    unsigned long at_request(uint64_t number);

private:
    const std::string mount_point_;
    const std::unique_ptr<FILE, int (*)(FILE*)> table_;
    unsigned long flags_;
    uint64_t checked_at_ = 0;
};
client::Atime atime_rule(unsigned long flags, bool directory);
client::Deferred deferred_by(unsigned long flags, const MountOptions& options);

}  // namespace lumeofs::fusefs

// SPDX-License-Identifier: Apache-2.0
#include "fuse/nodes/own_mount.h"

#include <fcntl.h>
#include <sys/fsuid.h>
#include <sys/mount.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/sysmacros.h>
#include <unistd.h>

#include "fuse/kernel/owned_fd.h"

namespace lumeofs::fusefs {
namespace {

struct NodeHandle {  // the file_handle of a FUSE node
    uint32_t bytes = 12, type = 0x81;
    uint32_t high = 0, low = 0, generation = 0;
};

}  // namespace

bool separate_thread(const char* name, int kept) {
    prctl(PR_SET_NAME, name);
    return close_range(static_cast<unsigned>(kept + 1), ~0U, CLOSE_RANGE_UNSHARE) == 0 &&
           (kept <= 0 || close_range(0, static_cast<unsigned>(kept - 1), 0) == 0);
}

bool use_group(gid_t group) {
    const auto present = [] { return static_cast<gid_t>(setfsgid(static_cast<gid_t>(-1))); };
    if (present() == group) return true;
    const int is_dumpable = prctl(PR_GET_DUMPABLE);  // the change clears it for the whole process
    setfsgid(group);
    if (is_dumpable == 1) prctl(PR_SET_DUMPABLE, 1);
    return present() == group;
}

int open_path(int from, const std::string& path, uint64_t resolve, uint64_t flags) {
    open_how how = {O_PATH | O_CLOEXEC | flags, 0, resolve | RESOLVE_NO_SYMLINKS};
    return static_cast<int>(syscall(SYS_openat2, from, path.c_str(), &how, sizeof how));
}

int copy_mount(const std::string& mount_point) {
    const OwnedFd root(open_path(AT_FDCWD, mount_point, 0));
    if (!root) return -1;
    const unsigned flags = AT_EMPTY_PATH | OPEN_TREE_CLONE | OPEN_TREE_CLOEXEC;
    return static_cast<int>(syscall(SYS_open_tree, root.get(), "", flags));
}

int open_root(const std::string& mount_point) {
    const int copy = copy_mount(mount_point);
    return copy >= 0 ? copy : open_path(AT_FDCWD, mount_point, 0);
}

bool is_on(int descriptor, dev_t device) {
    struct statx its = {};
    return statx(descriptor, "", AT_EMPTY_PATH | AT_STATX_DONT_SYNC, 0, &its) == 0 &&
           makedev(its.stx_dev_major, its.stx_dev_minor) == device;
}

int open_node(int mount, uint64_t number, uint32_t generation, int flags) {
    NodeHandle handle{.high = static_cast<uint32_t>(number >> 32),
                      .low = static_cast<uint32_t>(number),
                      .generation = generation};
    return static_cast<int>(syscall(SYS_open_by_handle_at, mount, &handle, flags));
}

uint64_t number_of(int descriptor) {
    NodeHandle handle;
    int mount = 0;
    syscall(SYS_name_to_handle_at, descriptor, "", &handle, &mount, AT_EMPTY_PATH);
    return uint64_t{handle.high} << 32 | handle.low;
}

}  // namespace lumeofs::fusefs

// tcmalloc calls this when its heap grows, only for its heap profiles. Its own version uses
// libunwind, which keeps a pipe's descriptors in a global. A separate thread would replace them
// with numbers of its table, and the next thread would read the guard's link under the heap's lock.
__attribute__((visibility("default"))) int GetStackTrace(void** /*frames*/,
                                                         int /*most*/,
                                                         int /*skipped*/) {
    return 0;
}

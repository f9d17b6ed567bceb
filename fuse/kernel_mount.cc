// SPDX-License-Identifier: Apache-2.0
#include "fuse/kernel_mount.h"

#include <fcntl.h>
#include <fmt/format.h>
#include <poll.h>
#include <sys/mount.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>
#include <sys/xattr.h>
#include <unistd.h>

#include <cerrno>
#include <cstring>

#include <mntent.h>
#include "common/admin/figures.h"
#include "common/base/log.h"

namespace lumeofs::fusefs {
namespace {

constexpr const char* kType = "fuse.lumeofs";

Status refused(const MountOptions& options, const char* what) {
    return Status(Errc::io,
                  fmt::format("cannot {} {}: {}", what, options.mount_point, std::strerror(errno)));
}

}  // namespace

bool can_mount(const MountOptions& options) { return geteuid() == 0 && !options.auto_unmount; }

Result<int> mount_kernel(const MountOptions& options) {
    const int device = open("/dev/fuse", O_RDWR | O_CLOEXEC);
    if (device < 0) return refused(options, "open /dev/fuse to mount");
    const std::string data =
        fmt::format("fd={},rootmode=40000,user_id={},group_id={},default_permissions{}",
                    device,
                    getuid(),
                    getgid(),
                    options.allow_other || options.allow_root ? ",allow_other" : "");
    const int done = ::mount(options.source.c_str(),
                             options.mount_point.c_str(),
                             kType,
                             options.mount_flags,
                             data.c_str());
    if (done == 0) return device;
    const Status status = refused(options, "mount on");
    close(device);
    return status;
}

dev_t device_number(const std::string& mount_point) {
    struct statx root = {};  // nothing is asked for, so the kernel answers by itself
    if (statx(AT_FDCWD, mount_point.c_str(), AT_STATX_DONT_SYNC, 0, &root) != 0) return 0;
    return makedev(root.stx_dev_major, root.stx_dev_minor);
}

bool is_unmounted(int device) {
    pollfd look = {device, 0, 0};
    return poll(&look, 1, 0) == 1 && (look.revents & POLLERR) != 0;
}

bool is_mounted(const MountOptions& options) {
    bool on_top = false;
    FILE* const table = setmntent("/proc/self/mounts", "re");
    if (table == nullptr) return false;
    while (const mntent* line = getmntent(table)) {
        if (line->mnt_dir != options.mount_point) continue;
        std::string source = line->mnt_fsname;  // getmntent() decodes all but '#'
        for (size_t at; (at = source.find("\\043")) != std::string::npos;)
            source.replace(at, 4, "#");
        on_top = source == options.source && std::strcmp(line->mnt_type, kType) == 0 &&
                 (hasmntopt(line, "ro") != nullptr || (options.mount_flags & MS_RDONLY) == 0);
    }
    endmntent(table);
    if (!on_top) return false;
    // The mount answers this by itself, also without a cluster.
    return getxattr(options.mount_point.c_str(), kStatsAttribute, nullptr, 0) >= 0 ||
           errno != ENOTCONN;
}

void unmount_kernel(const MountOptions& options) {
    if (umount2(options.mount_point.c_str(), MNT_FORCE | MNT_DETACH) == 0) return;
    LFS_LOG(warn, "cannot unmount {}: {}", options.mount_point, std::strerror(errno));
}

Status remount_kernel(const MountOptions& options) {
    const unsigned long flags = MS_REMOUNT | options.mount_flags;
    if (::mount(nullptr, options.mount_point.c_str(), nullptr, flags, nullptr) == 0) {
        return ok_status();
    }
    return refused(options, "remount");
}

MountFlags::MountFlags(const MountOptions& options)
    : mount_point_(options.mount_point),
      table_(setmntent("/proc/self/mounts", "re"), endmntent),
      flags_(options.mount_flags) {}

unsigned long MountFlags::now() {
    pollfd changed = {table_ ? fileno(table_.get()) : -1, POLLPRI, 0};
    if (poll(&changed, 1, 0) != 1) return flags_;
    std::rewind(table_.get());
    while (const mntent* line = getmntent(table_.get())) {
        if (line->mnt_dir != mount_point_ || std::strcmp(line->mnt_type, kType) != 0) continue;
        const auto flag = [line](const char* name, unsigned long bit) {
            return hasmntopt(line, name) ? bit : 0;
        };
        flags_ =
            flag("ro", MS_RDONLY) | flag("noatime", MS_NOATIME) | flag("nodiratime", MS_NODIRATIME);
        if (!hasmntopt(line, "relatime")) flags_ |= MS_STRICTATIME;
    }
    return flags_;
}

client::Atime atime_rule(unsigned long flags, bool directory) {
    if ((flags & (MS_NOATIME | MS_RDONLY)) != 0 || (directory && (flags & MS_NODIRATIME) != 0))
        return client::Atime::never;
    return (flags & MS_STRICTATIME) != 0 ? client::Atime::strict : client::Atime::relative;
}

}  // namespace lumeofs::fusefs

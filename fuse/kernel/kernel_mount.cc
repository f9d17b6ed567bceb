// SPDX-License-Identifier: Apache-2.0
#include "fuse/kernel/kernel_mount.h"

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

#include "common/admin/figures.h"
#include "common/base/log.h"
#include "common/env/mount_table.h"

namespace lumeofs::fusefs {
namespace {

Status refused(const MountOptions& options, const char* what) {
    return Status(Errc::io,
                  fmt::format("cannot {} {}: {}", what, options.mount_point, std::strerror(errno)));
}

struct Mounted {
    std::string source;
    unsigned long flags;
};

// If what is uppermost on the mount point is a LumeoFS.
std::optional<Mounted> mounted_on(const std::string& mount_point) {
    const std::vector<HostMount> table = read_mount_table();
    const HostMount* top = lumeofs_mount_at(table, mount_point);
    if (top == nullptr || top->point != mount_point) return std::nullopt;
    return Mounted{top->source, flags_of(top->options)};
}

// mount(8) repeats the options of fstab at a remount.
std::string not_in_force(const MountOptions& options) {
    std::string lines(64 * 1024, '\0'), missing;
    if (options.said.empty() ||
        getxattr(options.mount_point.c_str(), kOptionsAttribute, lines.data(), lines.size()) < 0)
        return "";
    for (const auto& [name, option] : options.said) {
        if (("\n" + lines).find("\n" + option + "\n") == std::string::npos) missing += " " + option;
    }
    return missing;
}

}  // namespace

bool can_mount(const MountOptions& options) { return geteuid() == 0 && !options.auto_unmount; }

Result<int> mount_kernel(const MountOptions& options) {
    const int device = open("/dev/fuse", O_RDWR | O_CLOEXEC);
    if (device < 0) return refused(options, "open /dev/fuse to mount");
    std::string data =
        fmt::format("fd={},rootmode=40000,user_id={},group_id={},default_permissions{}",
                    device,
                    getuid(),
                    getgid(),
                    options.allow_other || options.allow_root ? ",allow_other" : "");
    for (const std::string& context : options.contexts) data += "," + context;
    const int done = ::mount(options.source.c_str(),
                             options.mount_point.c_str(),
                             kMountType,
                             options.mount_flags,
                             data.c_str());
    if (done == 0) return device;
    const bool blames_context = errno == EINVAL && !options.contexts.empty();
    Status status = refused(options, "mount on");
    if (blames_context) status = status.with_context("SELinux is disabled, or rejects the context");
    close(device);
    return status;
}

dev_t device_number(const std::string& mount_point) {
    struct statx root = {};  // nothing is asked for, so the kernel answers by itself
    if (statx(AT_FDCWD, mount_point.c_str(), AT_STATX_DONT_SYNC | AT_NO_AUTOMOUNT, 0, &root) != 0)
        return 0;
    return makedev(root.stx_dev_major, root.stx_dev_minor);
}

bool is_unmounted(int device) {
    pollfd look = {device, 0, 0};
    return poll(&look, 1, 0) == 1 && (look.revents & POLLERR) != 0;
}

bool is_mounted(const MountOptions& options) {
    const auto top = mounted_on(options.mount_point);
    const auto plain = [](const std::string& source) {
        return source.ends_with(":/") ? source.substr(0, source.size() - 2) : source;
    };
    if (!top || plain(top->source) != plain(options.source)) return false;
    if ((options.mount_flags & ~top->flags & MS_RDONLY) != 0) return false;
    // The mount answers this by itself, also without a cluster.
    return getxattr(options.mount_point.c_str(), kStatsAttribute, nullptr, 0) >= 0 ||
           errno == EACCES;
}

void unmount_kernel(const MountOptions& options) {
    if (umount2(options.mount_point.c_str(), MNT_FORCE | MNT_DETACH) == 0) return;
    LFS_LOG(warn, "cannot unmount {}: {}", options.mount_point, std::strerror(errno));
}

Status remount_kernel(const MountOptions& options) {
    const auto top = mounted_on(options.mount_point);
    if (!top) {
        return Status(Errc::inval,
                      fmt::format("cannot remount {}: no LumeoFS is mounted there; see findmnt",
                                  options.mount_point));
    }
    unsigned long flags = MS_REMOUNT | (top->flags & ~options.named_flags) |
                          (options.mount_flags & options.named_flags);
    // Without any of the three the kernel would keep the old one.
    if ((flags & (MS_NOATIME | MS_STRICTATIME)) == 0) flags |= MS_RELATIME;
    if (::mount(nullptr, options.mount_point.c_str(), nullptr, flags, nullptr) != 0)
        return refused(options, "remount");
    std::string others = not_in_force(options);
    // The kernel passes this flag over at a remount.
    if ((flags & ~top->flags & MS_DIRSYNC) != 0) others += " dirsync";
    if (others.empty()) return ok_status();
    return Status(Errc::inval,
                  fmt::format("{} was remounted with the new mount(8) flags, but not{}: unmount "
                              "and mount again to change those, or try `lumeofs upgrade mount`",
                              options.mount_point,
                              others));
}

MountFlags::MountFlags(const MountOptions& options, bool is_mounted)
    : mount_point_(options.mount_point),
      table_(fopen(kOwnMountTable, "re"), fclose),
      flags_(options.mount_flags) {
    if (const auto top = is_mounted ? mounted_on(mount_point_) : std::nullopt) flags_ = top->flags;
}

unsigned long MountFlags::at_request(uint64_t number) {
    if (number == checked_at_) return flags_;
    checked_at_ = number;
    pollfd changed = {table_ ? fileno(table_.get()) : -1, POLLPRI, 0};
    if (poll(&changed, 1, 0) != 1) return flags_;
    if (const auto top = mounted_on(mount_point_)) flags_ = top->flags;
    return flags_;
}

client::Deferred deferred_by(unsigned long flags, const MountOptions& options) {
    if ((flags & MS_SYNCHRONOUS) != 0) return {};
    return {.names = (flags & MS_DIRSYNC) == 0,
            .close = !options.sync_close,
            .sole_writer = options.sole_writer};
}

client::Atime atime_rule(unsigned long flags, bool directory) {
    if ((flags & (MS_NOATIME | MS_RDONLY)) != 0 || (directory && (flags & MS_NODIRATIME) != 0))
        return client::Atime::never;
    return (flags & MS_STRICTATIME) != 0 ? client::Atime::strict : client::Atime::relative;
}

}  // namespace lumeofs::fusefs

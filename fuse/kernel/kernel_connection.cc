// SPDX-License-Identifier: Apache-2.0
#include "fuse/kernel/kernel_connection.h"

#include <fcntl.h>
#include <sys/mount.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/sysmacros.h>
#include <unistd.h>

#include <set>
#include <string>

#include "fuse/kernel/kernel_mount.h"

namespace lumeofs::fusefs {
namespace {

// libfuse splits options at commas, and a source may be a list of hosts.
std::string escaped(const std::string& text) {
    std::string out;
    for (char c : text) {
        if (c == ',' || c == '\\') out += '\\';
        out += c;
    }
    return out;
}

// The options that fusermount3 takes; the client looks after the other flags of atime.
std::string for_libfuse(const MountOptions& options) {
    std::string text = "fsname=" + escaped(options.source) + ",subtype=lumeofs,default_permissions";
    for (const std::string& context : options.contexts) text += "," + escaped(context);
    auto add = [&text](bool on, const char* name) {
        if (on) text += std::string(",") + name;
    };
    add(options.allow_other, "allow_other");
    add(options.allow_root, "allow_root");
    add(options.auto_unmount, "auto_unmount");
    add((options.mount_flags & MS_RDONLY) != 0, "ro");
    add((options.mount_flags & MS_NODEV) == 0, "dev");
    add((options.mount_flags & MS_NOSUID) == 0, "suid");
    add((options.mount_flags & MS_NOEXEC) != 0, "noexec");
    add((options.mount_flags & MS_SYNCHRONOUS) != 0, "sync");
    add((options.mount_flags & MS_DIRSYNC) != 0, "dirsync");
    add((options.mount_flags & MS_NOATIME) != 0, "noatime");
    return text;
}

// Root mounts the control file system where nobody sees it. glibc 2.34 lacks these calls.
OwnedFd open_connections() {
    const OwnedFd kind(static_cast<int>(syscall(SYS_fsopen, "fusectl", FSOPEN_CLOEXEC)));
    if (!kind) return OwnedFd(open("/sys/fs/fuse/connections", O_PATH | O_CLOEXEC));
    syscall(SYS_fsconfig, kind.get(), FSCONFIG_CMD_CREATE, nullptr, nullptr, 0);
    return OwnedFd(static_cast<int>(syscall(SYS_fsmount, kind.get(), FSMOUNT_CLOEXEC, 0)));
}

OwnedFd open_abort_file(dev_t number) {
    const OwnedFd connections = open_connections();
    if (number == 0 || !connections) return {};
    const std::string name = std::to_string(minor(number)) + "/abort";
    return OwnedFd(openat(connections.get(), name.c_str(), O_WRONLY | O_CLOEXEC));
}

// libfuse does not say which descriptor it keeps open for auto_unmount.
std::set<int> open_sockets() {
    constexpr int kSearched = 1'024;
    std::set<int> sockets;
    for (int fd = 0; fd < kSearched; ++fd) {
        struct stat found = {};
        if (fstat(fd, &found) == 0 && S_ISSOCK(found.st_mode)) sockets.insert(fd);
    }
    return sockets;
}

}  // namespace

Result<fuse_session*> new_libfuse_session(const MountOptions& options,
                                          const fuse_lowlevel_ops& handlers,
                                          void* user) {
    const std::string kernel_options = for_libfuse(options);
    fuse_args args = FUSE_ARGS_INIT(0, nullptr);
    fuse_opt_add_arg(&args, "lumeofs-fuse");
    fuse_opt_add_arg(&args, "-o");
    fuse_opt_add_arg(&args, kernel_options.c_str());
    fuse_session* const session = fuse_session_new(&args, &handlers, sizeof handlers, user);
    fuse_opt_free_args(&args);
    if (session != nullptr) return session;
    return Status(Errc::config, "libfuse rejected the mount options '" + kernel_options + "'");
}

Result<std::unique_ptr<KernelConnection>> KernelConnection::mount(const MountOptions& options) {
    auto made = std::make_unique<KernelConnection>();
    made->options_ = options;
    if (can_mount(options)) {
        LFS_ASSIGN(made->device_, mount_kernel(options));
    } else {
        static const fuse_lowlevel_ops no_handlers = {};
        LFS_ASSIGN(made->libfuse_, new_libfuse_session(options, no_handlers, nullptr));
        const std::set<int> before = open_sockets();
        if (fuse_session_mount(made->libfuse_, options.mount_point.c_str()) != 0) {
            return Status(Errc::io,
                          "cannot mount on " + options.mount_point +
                              " (check that it is a directory, that /dev/fuse exists and that you "
                              "may mount)");
        }
        made->device_ = fuse_session_fd(made->libfuse_);
        for (const int fd : open_sockets()) {
            if (!before.contains(fd)) made->lifeline_ = fd;
        }
    }
    made->number_ = device_number(options.mount_point);
    made->abort_file_ = open_abort_file(made->number_);
    return made;
}

std::unique_ptr<KernelConnection> KernelConnection::adopt(const MountOptions& options,
                                                          int device,
                                                          int abort_file,
                                                          dev_t number) {
    auto made = std::make_unique<KernelConnection>();
    made->options_ = options;
    made->device_ = OwnedFd::copy_of(device).release();
    made->abort_file_ = OwnedFd::copy_of(abort_file);
    made->number_ = number;
    return made;
}

bool KernelConnection::is_closed() const { return device_ < 0 || is_unmounted(device_); }

void KernelConnection::unmount() {
    // After a lazy unmount, or below another mount, the path leads to somebody else's file system.
    // A look at it after an unmount would make an automounter mount it again.
    if (is_closed() || device_number(options_.mount_point) != number_) return abort();
    if (libfuse_ != nullptr) {
        fuse_session_unmount(libfuse_);  // it closes the device
        device_ = -1;
    } else {
        unmount_kernel(options_);
    }
    abort();
}

void KernelConnection::abort() {
    // The number may belong to another mount by now, but the open file does not.
    if (abort_file_) {
        [[maybe_unused]] const ssize_t written = write(abort_file_.get(), "1", 1);
    }
    close_device();
}

void KernelConnection::close_device() {
    if (device_ >= 0) close(std::exchange(device_, -1));
}

}  // namespace lumeofs::fusefs

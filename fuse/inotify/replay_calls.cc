// SPDX-License-Identifier: Apache-2.0
#include "fuse/inotify/replay_calls.h"

#include <linux/fuse.h>
#include <sys/stat.h>
#include <sys/xattr.h>

#include <cerrno>
#include <cstdio>

#include "fuse/nodes/own_mount.h"

namespace lumeofs::fusefs {
namespace {

int errno_of(int result) { return result < 0 ? errno : 0; }

// The link leads to the open node itself, also if that is a symbolic link.
int touch_open(ReplayCalls::Touch how, int node) {
    const std::string link = "/proc/thread-self/fd/" + std::to_string(node);
    if (how == ReplayCalls::Touch::attributes)
        return errno_of(removexattr(link.c_str(), "trusted.lumeofs.replay"));
    if (how == ReplayCalls::Touch::modify) {
        const timespec only_mtime[] = {{0, UTIME_OMIT}, {0, UTIME_NOW}};
        return errno_of(utimensat(AT_FDCWD, link.c_str(), only_mtime, 0));
    }
    // A FIFO needs a reader.
    const OwnedFd file(open(link.c_str(), O_RDWR | O_NONBLOCK | O_CLOEXEC));
    return errno_of(file.get());
}

int touch_name(ReplayCalls::Touch how,
               int directory,
               const std::string& name,
               uint64_t node,
               uint64_t phantom) {
    const OwnedFd found(open_path(directory, name, kInside, O_NOFOLLOW));
    if (!found) return errno;
    const uint64_t number = number_of(found.get());
    if (number == 0 || (number != node && number != phantom)) return ESTALE;
    return touch_open(how, found.get());
}

// A handle needs a directory of its mount. Unlike an open one, a working directory raises no event.
OwnedFd open_directory(int root, uint64_t directory, uint32_t generation) {
    if (fchdir(root) != 0) return {};
    OwnedFd opened(open_node(AT_FDCWD, directory, generation));
    return chdir("/") == 0 ? std::move(opened) : OwnedFd();
}

}  // namespace

int ReplayCalls::enter_mount(const std::string& mount_point, dev_t device) {
    OwnedFd root(open_root(mount_point));
    if (!root || !is_on(root.get(), device)) return ENODEV;
    if (fchdir(root.get()) != 0) return errno;
    mount_point_ = mount_point;
    device_ = device;
    held_[FUSE_ROOT_ID] = std::move(root);
    return faccessat(AT_FDCWD, ".", W_OK, AT_EACCESS) != 0 && errno == EROFS ? EROFS : 0;
}

void ReplayCalls::leave_mount() {
    [[maybe_unused]] const int left = chdir("/");
    held_.clear();
}

int ReplayCalls::descriptor(uint64_t directory) const {
    const auto found = held_.find(directory);
    return found == held_.end() ? -1 : found->second.get();
}

int ReplayCalls::hold(uint64_t directory, OwnedFd opened) {
    if (!opened) return errno;
    if (number_of(opened.get()) != directory) return ESTALE;
    held_[directory] = std::move(opened);
    return 0;
}

int ReplayCalls::hold_by_path(uint64_t directory, const std::string& path) {
    return hold(directory, OwnedFd(open_path(descriptor(FUSE_ROOT_ID), "." + path, kInside)));
}

int ReplayCalls::hold_by_handle(uint64_t directory, uint32_t generation) {
    return hold(directory, open_directory(descriptor(FUSE_ROOT_ID), directory, generation));
}

int ReplayCalls::hold_by_name(uint64_t directory, const Entry& entry) {
    return hold(directory, OwnedFd(open_path(descriptor(entry.directory), entry.name, kInside)));
}

int ReplayCalls::make(const Entry& entry, bool is_directory) {
    const int parent = descriptor(entry.directory);
    return errno_of(is_directory ? mkdirat(parent, entry.name.c_str(), 0)
                                 : mknodat(parent, entry.name.c_str(), S_IFREG, 0));
}

int ReplayCalls::remove(const Entry& entry, bool is_directory) {
    const int flags = is_directory ? AT_REMOVEDIR : 0;
    return errno_of(unlinkat(descriptor(entry.directory), entry.name.c_str(), flags));
}

int ReplayCalls::rename(const Entry& from, const Entry& to) {
    return errno_of(renameat(
        descriptor(from.directory), from.name.c_str(), descriptor(to.directory), to.name.c_str()));
}

int ReplayCalls::touch(Touch how, const Entry& entry, uint64_t node, uint64_t phantom) {
    return touch_name(how, descriptor(entry.directory), entry.name, node, phantom);
}

// The way may lead through another mount of LumeoFS, which refuses the identity of replays.
// The held root keeps the file system alive, so no other one has its device number.
OwnedFd ReplayCalls::open_attached_root() const {
    OwnedFd root(use_group(getegid()) ? open_path(AT_FDCWD, mount_point_, 0) : -1);
    const bool is_ours = use_group(kReplayGroup) && root && is_on(root.get(), device_) &&
                         number_of(root.get()) == FUSE_ROOT_ID;
    return is_ours ? std::move(root) : OwnedFd();
}

int ReplayCalls::close_attached(const Entry& entry,
                                uint32_t generation,
                                uint64_t node,
                                uint64_t phantom) {
    const OwnedFd directory =
        open_directory(open_attached_root().get(), entry.directory, generation);
    if (!directory) return ENODEV;
    return touch_name(Touch::close, directory.get(), entry.name, node, phantom);
}

int ReplayCalls::touch_directory(uint64_t directory) {
    if (!held_.contains(directory)) return EBADF;
    return touch_open(Touch::attributes, descriptor(directory));
}

}  // namespace lumeofs::fusefs

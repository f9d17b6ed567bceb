// SPDX-License-Identifier: Apache-2.0
#include "fuse/nodes/walk.h"

#include <fcntl.h>
#include <unistd.h>

#include <cerrno>
#include <cstdio>
#include <filesystem>
#include <thread>

#include "fuse/nodes/own_mount.h"

namespace lumeofs::fusefs {
namespace {

constexpr int kWalks = 4;  // in a row, while the kernel does not move a directory

// If the kernel has dropped the name, " (deleted)" ends it. So it is not in a successor's way.
std::string name_in_kernel(int descriptor) {
    std::error_code unknown;
    const std::string link = "/proc/thread-self/fd/" + std::to_string(descriptor);
    return std::filesystem::read_symlink(link, unknown).filename();
}

}  // namespace

int Walk::run(const std::string& mount_point, dev_t device, const std::string& path) {
    int error = 0;
    std::thread([&] {
        separate_thread(kThreadName);
        thread_ = gettid();
        error = go(mount_point, device, path);
    }).join();
    return error;
}

// Users make these paths, and we may be root: the walk follows no link, and stays in our mount.
int Walk::go(const std::string& mount_point, dev_t device, const std::string& path) {
    const int root = open_root(mount_point);
    if (root < 0) return ENODEV;
    int error = is_on(root, device) ? ESTALE : ENODEV;
    for (int walks = 0; error == ESTALE && walks < kWalks; ++walks) {
        if (walks > 0) replay(root, last_step());
        const int end = open_path(root, "." + path, kInside);
        error = end < 0 ? errno : 0;
        if (end >= 0) close(end);
    }
    close(root);
    return error;
}

// The next walk shows whether it has helped. There is a step only if the handlers know this thread,
// so the rename cannot be taken for a program's.
void Walk::replay(int root, const Step& step) {
    if (!step.directory) return;
    const int mount = openat(root, ".", O_RDONLY | O_DIRECTORY);
    const int directory = open_node(mount, step.directory.value, step.generation);
    // A user opens no handle. His paths lead there unless the parents have moved, too.
    const bool by_handle = directory >= 0;
    const std::filesystem::path old_path = "." + step.old_path;
    const int from = by_handle ? open_path(directory, "..", RESOLVE_NO_XDEV)
                               : open_path(root, old_path.parent_path(), kInside);
    const int to = by_handle ? open_node(mount, step.parent_number, step.parent_generation)
                             : open_path(root, "." + step.parent_path, kInside);
    const std::string name = by_handle ? name_in_kernel(directory) : old_path.filename().string();
    take_step(step);  // the thread may have passed other directories
    // The kernel may have it there by now, and a path may lead to another directory.
    const uint64_t old_parent = number_of(from);
    replays_ = number_of(to) == step.parent_number && old_parent != step.parent_number &&
               (by_handle || old_parent == step.old_parent_number);
    if (replays_) {
        use_group(kReplayGroup);  // root's second mark, which needs no /proc
        renameat2(from, name.c_str(), to, step.place.name.c_str(), RENAME_NOREPLACE);
        use_group(getegid());
    }
    replays_ = found_old_name_ = false;
    for (int descriptor : {mount, directory, from, to}) close(descriptor);
}

bool Walk::is_old_name(const Place& place) const { return replays_ && place != last_step().place; }

void Walk::finds_old_name(std::optional<Place> place) {
    found_old_name_ = place.has_value();
    old_name_ = std::move(place);
}

bool Walk::needs_room_for(InodeId directory) const {
    return replays_ && directory == last_step().directory;
}

Walk::Step Walk::last_step() const {
    std::lock_guard lock(mutex_);
    return last_;
}

void Walk::take_step(Step step) {
    std::lock_guard lock(mutex_);
    if (!replays_) last_ = std::move(step);
}

}  // namespace lumeofs::fusefs

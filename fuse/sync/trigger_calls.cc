// SPDX-License-Identifier: Apache-2.0
#include "fuse/sync/trigger_calls.h"

#include <fcntl.h>
#include <poll.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstdlib>

#include "common/env/mount_table.h"
#include "common/env/whole_file.h"
#include "fuse/nodes/own_mount.h"

namespace lumeofs::fusefs {
namespace {

constexpr long kFirstTriggerPauseNs = 10'000, kLastTriggerPauseNs = 10'000'000;
constexpr int kTriggerLooks = 250;  // about 2 s

bool is_set(const char* setting) {
    const Result<std::string> value = read_whole_file(std::string("/proc/sys/kernel/") + setting);
    return value && *value != "0\n";
}

bool has_pages(int file, off_t pages) {
    struct statx found = {};
    statx(file, "", AT_EMPTY_PATH | AT_STATX_DONT_SYNC, STATX_SIZE, &found);
    return static_cast<off_t>(found.stx_size) == pages * getpagesize();
}

// It does nothing while the page is in the cache.
void read_ahead(int file, off_t page) {
    posix_fadvise(file, page * getpagesize(), getpagesize(), POSIX_FADV_WILLNEED);
}

// The kernel announces no change of a size.
template <typename Condition>
bool comes_true(const Arming& arming, Condition condition) {
    timespec pause = {0, kFirstTriggerPauseNs};
    for (int looks = 0; looks < kTriggerLooks && !arming.is_over; ++looks) {
        if (condition()) return true;
        ppoll(nullptr, 0, &pause, nullptr);
        pause.tv_nsec = std::min(pause.tv_nsec + pause.tv_nsec / 4, kLastTriggerPauseNs);
    }
    return false;
}

void write_past_end(int file, Arming& arming) {
    const auto page = static_cast<size_t>(getpagesize());
    const size_t size = (kTriggerPages + 1) * page;
    const std::unique_ptr<char, void (*)(void*)> pages(
        static_cast<char*>(std::aligned_alloc(page, size)), std::free);
    arming.writer = gettid();
    if (pages) {
        std::fill_n(pages.get(), size, 0);
        [[maybe_unused]] const ssize_t written = pwrite(file, pages.get(), size, 0);
    }
    arming.is_over = true;
}

// The mount may have been moved, or have left only a bind mount.
std::string present_mount_point(const Arming& arming) {
    const std::vector<HostMount> table = read_mount_table();
    for (const HostMount& mount : table) {
        if (mount.device == arming.device && mount.root == "/" &&
            mount_at(table, mount.point) == &mount)
            return mount.point;
    }
    return arming.mount_point;
}

}  // namespace

// Through a copy of the mount, or umount(8) would find it busy.
int TriggerCalls::enter(Arming& arming) {
    if (root_) return 0;
    arming.step = "it cannot copy its mount point";
    OwnedFd copy(copy_mount(arming.mount_point));
    if (!copy || !is_on(copy.get(), arming.device))
        copy = OwnedFd(copy_mount(present_mount_point(arming)));
    if (!copy) return errno;
    if (!is_on(copy.get(), arming.device)) return ENODEV;
    // OwnFiles makes the kernel discard the root's attributes, and a new mount has none before.
    struct stat root = {};
    if (arming.is_new_mount) fstat(copy.get(), &root);
    arming.thread = gettid();
    root_ = OwnedFd(openat(copy.get(), ".", O_RDONLY | O_DIRECTORY));
    return root_ ? 0 : errno;
}

int TriggerCalls::begin(const std::shared_ptr<Arming>& arming) {
    end_write();
    arming->step = "kernel.panic_on_warn is set";
    if (is_set("panic_on_warn")) return ECANCELED;
    arming->step = "kernel.hung_task_panic is set";
    if (is_set("hung_task_panic")) return ECANCELED;
    if (const int error = enter(*arming)) return error;
    // By handle: a lookup by name needs the directory's lock, which a waiting change may hold.
    arming->step = "it cannot open its own files by handle";
    OwnedFd opened(open_node(root_.get(), arming->node, 0, O_RDONLY));
    if (!opened) return errno;
    const int file = triggers_.emplace(arming->node, std::move(opened)).first->second.get();
    written_ = OwnedFd(open_node(root_.get(), arming->node, 0, O_WRONLY | O_DIRECT));
    if (!written_) return errno;
    writer_ = std::thread([arming, written = written_.get()] { write_past_end(written, *arming); });

    arming->step = "the kernel does not mark a file as dirty";
    if (!comes_true(*arming, [&] { return arming->has_write.load(); })) return EAGAIN;
    read_ahead(file, 0);
    read_ahead(file, 1);
    const auto is_read_again = [&] {
        read_ahead(file, 0);
        return arming->has_reread.load();
    };
    if (!comes_true(*arming, is_read_again)) return EAGAIN;
    arming->is_raised = has_pages(file, kTriggerPages + 1);
    return 0;
}

int TriggerCalls::lower_size(Arming& arming) {
    const int file = triggers_.at(arming.node).get();
    if (!comes_true(arming, [&] { return has_pages(file, kTriggerPages + 1); })) return EAGAIN;
    read_ahead(file, kTriggerPages);
    return comes_true(arming, [&] { return has_pages(file, kTriggerPages); }) ? 0 : EAGAIN;
}

// Only the kernel's branch that marks the inode as dirty raises the size again.
int TriggerCalls::finish(Arming& arming) {
    end_write();
    return has_pages(triggers_.at(arming.node).get(), kTriggerPages + 1) ? 0 : EAGAIN;
}

// A descriptor that is open for writing would make `mount -o remount,ro` fail.
void TriggerCalls::end_write() {
    if (writer_.joinable()) writer_.join();
    written_ = {};
}

// The close cleans the inode, so no write may end after it (Y6).
int TriggerCalls::close(uint64_t node) {
    if (!triggers_.empty() && node == triggers_.rbegin()->first) end_write();
    triggers_.erase(node);
    return 0;
}

int TriggerCalls::leave() {
    root_ = {};
    return 0;
}

int TriggerCalls::close_all() {
    end_write();
    triggers_.clear();
    return leave();
}

}  // namespace lumeofs::fusefs

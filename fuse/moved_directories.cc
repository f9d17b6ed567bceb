// SPDX-License-Identifier: Apache-2.0
#include "fuse/moved_directories.h"

#include <fcntl.h>
#include <linux/openat2.h>
#include <sys/mount.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/sysmacros.h>
#include <unistd.h>

#include <cerrno>
#include <thread>
#include <utility>

#include "fuse/session.h"

namespace lumeofs::fusefs {
namespace {

constexpr int kWalks = 4;  // in a row, while the kernel finds a lock taken
constexpr int kPaths = 5;  // asked for and walked, while that lasts or the path changes
constexpr Nanos kPathPause = 5 * kMillisecond;
constexpr int kFollowingMax = 8;    // each may hold a thread that waits for a lock
constexpr size_t kNewsMax = 1'000;  // that waits; more is dropped

int open_path(int from, const std::string& path, uint64_t resolve) {
    open_how how = {O_PATH | O_CLOEXEC, 0, resolve | RESOLVE_NO_SYMLINKS};
    return static_cast<int>(syscall(SYS_openat2, from, path.c_str(), &how, sizeof how));
}

// Root walks in a copy of the mount, so that umount(8) does not find it busy.
int open_root(const std::string& mount_point) {
    const int root = open_path(AT_FDCWD, mount_point, 0);
    if (root < 0) return root;
    const int copy = open_tree(root, "", AT_EMPTY_PATH | OPEN_TREE_CLONE | OPEN_TREE_CLOEXEC);
    if (copy >= 0) close(root);
    return copy >= 0 ? copy : root;
}

// Users make these paths, and we may be root: the walk follows no link, and stays in our mount.
// 0, or an errno.
int walk(const std::string& mount_point, dev_t device, const std::string& path) {
    const int root = open_root(mount_point);
    if (root < 0) return ENODEV;
    struct statx its = {};
    const bool ours = statx(root, "", AT_EMPTY_PATH | AT_STATX_DONT_SYNC, 0, &its) == 0 &&
                      makedev(its.stx_dev_major, its.stx_dev_minor) == device;
    int error = ours ? ESTALE : ENODEV;
    for (int walks = 0; error == ESTALE && walks < kWalks; ++walks) {
        const int end = open_path(root, "." + path, RESOLVE_BENEATH | RESOLVE_NO_XDEV);
        error = end < 0 ? errno : 0;
        if (end >= 0) close(end);
    }
    close(root);
    return error;
}

// The kernel ends a mount when /dev/fuse is closed. After kill -9 a thread that waits for the mount
// would keep it open for ever, if the Guard was killed too.
void without_descriptors(const Task& work) {
    std::thread([&work] {
        close_range(STDERR_FILENO + 1, ~0U, CLOSE_RANGE_UNSHARE);
        work();
    }).join();
}

}  // namespace

MovedDirectories::MovedDirectories(RealLoop& loop,
                                   Session& session,
                                   dev_t device,
                                   std::string mount_point)
    : loop_(loop),
      session_(session),
      device_(device),
      mount_point_(std::move(mount_point)),
      threads_(loop) {}

void MovedDirectories::end() {
    ended_ = true;
    loop_.forget_tasks();
}

void MovedDirectories::hear(client::DirectoryNews news) {
    std::erase_if(news.directories,
                  [this](InodeId ino) { return !session_.known_nodes().had_place(ino); });
    if (ended_ || news.directories.empty() || news_.size() == kNewsMax) return news.followed();
    news_.push_back(std::move(news));
    next_news();
}

void MovedDirectories::next_news() {
    if (news_.empty() || following_ == kFollowingMax) return;
    ++following_;
    client::DirectoryNews news = std::move(news_.front());
    news_.pop_front();
    follow(std::move(news));
}

// One after the other: each walk of an exchange makes the kernel drop the other directory's name.
void MovedDirectories::follow(client::DirectoryNews news) {
    if (news.directories.empty()) {
        news.followed();
        --following_;
        return next_news();
    }
    const InodeId directory = news.directories.front();
    news.directories.erase(news.directories.begin());
    const auto go_on = [this, news](auto...) { follow(news); };
    news.removed ? forget_name(directory, go_on) : lead_to(directory, go_on);
}

void MovedDirectories::lead_to(InodeId directory, const Led& done, int paths) {
    session_.vfs().path_of(directory, [=, this](const Result<std::string>& path) {
        if (ended_) return;
        if (path.is_ok()) return walk_to(directory, *path, done, paths);
        if (path.code() != Errc::noent && path.code() != Errc::stale)
            return loop_.post([done] { done(false); });
        // One that was only moved out of this mount may come back.
        forget_name(directory, [=, this, removed = path.code() == Errc::noent] {
            if (removed) session_.known_nodes().has_no_name(directory);
            done(true);
        });
    });
}

void MovedDirectories::walk_to(InodeId directory,
                               const std::string& path,
                               const Led& done,
                               int paths) {
    const auto error = std::make_shared<int>();
    const auto work = [=, this] {
        without_descriptors([&] { *error = walk(mount_point_, device_, path); });
    };
    const auto walked = [=, this, number = ++last_walk_] {
        if (ended_) return;
        walks_.erase(number);
        if ((*error == ESTALE || *error == ENOENT) && paths < kPaths)
            return void(
                loop_.after(kPathPause, [=, this] { lead_to(directory, done, paths + 1); }));
        if (*error == ESTALE) return forget_name(directory, [done] { done(true); });
        // EXDEV: something is mounted on it.
        if (*error == 0 || *error == EXDEV) session_.known_nodes().arrived(directory);
        done(false);
    };
    walks_[last_walk_] = threads_.start(work, walked);
}

// By the time that the kernel obeys, the name may mean a new directory, whose place is given up
// too. And a rename of this mount may have taken ours to another name.
void MovedDirectories::forget_name(InodeId directory, const Task& done) {
    const auto place = session_.known_nodes().place_of(directory);
    if (!place) return loop_.post(done);
    const auto forgotten = [=, this, held = session_.taken_locks().by_notification(place->parent)] {
        if (ended_) return;
        session_.known_nodes().left(*place);
        forget_name(directory, done);
    };
    session_.notifier()->forget(
        session_.number(place->parent),
        place->name,
        [] { return true; },
        forgotten,
        Notifier::kForEver);
}

}  // namespace lumeofs::fusefs

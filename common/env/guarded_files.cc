// SPDX-License-Identifier: Apache-2.0
#include "common/env/guarded_files.h"

#include <fmt/format.h>
#include <sys/stat.h>

#include "common/env/io_workers.h"

namespace lumeofs {

// The open lock file keeps the directory's inode number from being reused.
struct GuardedFiles::Guard {
    std::string dir;
    dev_t device = 0;
    ino_t inode = 0;
};

Result<std::unique_ptr<FileLock>> GuardedFiles::lock(const std::string& path) {
    struct GuardingLock final : FileLock {
        std::unique_ptr<FileLock> held;
        std::shared_ptr<const Guard> guard;
    };
    const std::string dir = !top_.empty() && path.starts_with(top_ + "/") ? top_ : parent_dir(path);
    // Before the lock: a mount between the two calls then counts as a replacement.
    struct stat found {};
    const bool is_found = stat(dir.c_str(), &found) == 0;
    auto guarding = std::make_unique<GuardingLock>();
    LFS_ASSIGN(guarding->held, below_.lock(path));
    if (!is_found) return Status(Errc::io, dir + " was mounted while it was being opened");
    guarding->guard = std::make_shared<const Guard>(Guard{dir, found.st_dev, found.st_ino});
    const std::lock_guard exclusive(mutex_);
    guards_[dir] = guarding->guard;
    return std::unique_ptr<FileLock>(std::move(guarding));
}

std::vector<std::shared_ptr<const GuardedFiles::Guard>> GuardedFiles::guards() {
    std::vector<std::shared_ptr<const Guard>> held;
    const std::lock_guard exclusive(mutex_);
    for (const auto& [dir, guard] : guards_) {
        if (auto alive = guard.lock()) held.push_back(std::move(alive));
    }
    return held;
}

Status GuardedFiles::check(const Guard& guard) {
    struct stat now {};
    if (stat(guard.dir.c_str(), &now) != 0) {
        LFS_ASSIGN(const bool is_there, below_.exists(guard.dir));
        if (is_there) return ok_status();  // the change itself fails, with a better error
        return Status(Errc::io,
                      guard.dir +
                          " disappeared while it was in use: it was deleted, or a disk was "
                          "unmounted or mounted over it");
    }
    if (now.st_dev == guard.device && now.st_ino == guard.inode) return ok_status();
    was_replaced_ = true;
    return Status(
        Errc::io,
        guard.dir + " was replaced while it was in use, as by a disk that is mounted late");
}

// The innermost lock decides: a new disk is locked while the old one's outer lock may be held.
Status GuardedFiles::check_change(const std::string& path) {
    const auto held = guards();
    for (auto guard = held.rbegin(); guard != held.rend(); ++guard) {
        const std::string& dir = (*guard)->dir;
        if (path.starts_with(dir) && path[dir.size()] == '/') return check(**guard);
    }
    return ok_status();
}

Status GuardedFiles::check_all() {
    for (const auto& guard : guards()) LFS_TRY(check(*guard));
    return ok_status();
}

Result<std::unique_ptr<File>> GuardedFiles::open(const std::string& path,
                                                 const OpenOptions& options) {
    if (!options.read_only) LFS_TRY(check_change(path));
    return below_.open(path, options);
}

Status GuardedFiles::rename(const std::string& from, const std::string& to) {
    LFS_TRY(check_change(to));
    return below_.rename(from, to);
}

Status GuardedFiles::remove(const std::string& path) {
    LFS_TRY(check_change(path));
    return below_.remove(path);
}

std::unique_ptr<IoWorkers> GuardedFiles::make_workers(Loop& loop, const std::string& dir) {
    return below_.make_workers(loop, dir);
}

Status explain_unwritable(const Status& error) {
    const Errc code = error.code();
    if (code != Errc::acces && code != Errc::perm && code != Errc::rofs) return error;
    return Status(code,
                  fmt::format("{}. Is its disk mounted, and writable? The directory must belong to "
                              "the daemon's user, and its systemd unit must allow the path",
                              error.text()));
}

}  // namespace lumeofs

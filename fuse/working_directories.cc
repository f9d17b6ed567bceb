// SPDX-License-Identifier: Apache-2.0
#include "fuse/working_directories.h"

#include <fcntl.h>
#include <linux/openat2.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/sysmacros.h>
#include <unistd.h>

#include <cerrno>
#include <utility>

#include "fuse/callers.h"
#include "fuse/session.h"

namespace lumeofs::fusefs {
namespace {

constexpr Nanos kPauseLeast = kSecond;
constexpr Nanos kPausePerLook = kMillisecond;  // at a process or a name, which takes 5 us
constexpr Nanos kPausePerPath = 20 * kMillisecond;
constexpr Nanos kPauseForNamesMax = 3 * kSecond;
constexpr int kWalks = 20;          // in a row, while the kernel finds a lock taken
constexpr int kRoundsAfterUse = 2;  // a program may come in by the kernel's cache
constexpr size_t kCallersMax = 1'000;

bool is_gone(Errc code) { return code == Errc::noent || code == Errc::stale; }

int open_path(int from, const std::string& path, uint64_t resolve) {
    open_how how = {O_PATH | O_CLOEXEC, 0, resolve | RESOLVE_NO_SYMLINKS};
    return static_cast<int>(syscall(SYS_openat2, from, path.c_str(), &how, sizeof how));
}

// Users make these paths, and we may be root: the walk follows no link, and stays in our mount.
bool walk(const std::string& mount_point, dev_t device, const std::string& path) {
    const int root = open_path(AT_FDCWD, mount_point, 0);
    if (root < 0) return false;
    struct statx its = {};
    const bool ours = statx(root, "", AT_EMPTY_PATH | AT_STATX_DONT_SYNC, 0, &its) == 0 &&
                      makedev(its.stx_dev_major, its.stx_dev_minor) == device;
    int end = -1;
    for (int walks = 0; ours && end < 0 && walks < kWalks; ++walks) {
        end = open_path(root, "." + path, RESOLVE_BENEATH | RESOLVE_NO_XDEV);
        if (end < 0 && errno != ESTALE) break;
    }
    close(root);
    if (end >= 0) close(end);
    return end >= 0;
}

}  // namespace

WorkingDirectories::WorkingDirectories(RealLoop& loop,
                                       Session& session,
                                       dev_t device,
                                       std::string mount_point)
    : loop_(loop),
      session_(session),
      device_(device),
      mount_point_(std::move(mount_point)),
      threads_(loop) {
    next_directory();
}

void WorkingDirectories::used_by(pid_t thread) {
    rounds_due_ = kRoundsAfterUse;
    if (callers_.size() < kCallersMax) callers_.insert(thread);
}

void WorkingDirectories::end() {
    running_.reset();
    loop_.forget_tasks();
}

template <typename F>
auto WorkingDirectories::unless_ended(F callback) {
    return [running = std::weak_ptr(running_), callback](const auto&... arguments) {
        if (!running.expired()) callback(arguments...);
    };
}

void WorkingDirectories::begin_round() {
    if (rounds_due_ == 0) return next_directory();
    --rounds_due_;
    const auto found = std::make_shared<InUse>();
    const auto read = [found, device = device_, callers = std::exchange(callers_, {})] {
        *found = working_directories(device, callers);
    };
    const auto begin = [this, found] {
        pause_for_processes_ = found->processes * kPausePerLook;
        for (uint64_t ino : found->inodes) left_.push_back(InodeId{ino});
        if (!left_.empty()) rounds_due_ = kRoundsAfterUse;
        callers_.merge(found->threads);
        next_directory();
    };
    job_ = threads_.start(read, unless_ended(begin));
}

void WorkingDirectories::next_directory() {
    if (left_.empty()) {
        checked_.clear();
        to_walk_ = std::exchange(not_reached_, {});
        const Nanos pause =
            pause_for_processes_ + std::min(std::exchange(pause_for_names_, 0), kPauseForNamesMax);
        loop_.after(std::max(kPauseLeast, pause), [this] { begin_round(); });
        return;
    }
    directory_ = left_.back();
    left_.pop_back();
    loop_.post([this] { check_name(directory_); });
}

// Upwards, until a name differs from the kernel's.
void WorkingDirectories::check_name(InodeId at) {
    const KnownNodes& known = session_.known_nodes();
    if (!known.had_place(at) || !checked_.insert(at).second) return next_directory();
    const auto place = known.place_of(at);
    if (!place || to_walk_.contains(at)) return find(at);
    pause_for_names_ += kPausePerLook;
    const auto compare = [=, this](const Result<client::Attr>& attr) {
        if (attr.is_ok() ? attr->ino != at : is_gone(attr.code())) return find(at);
        loop_.post([=, this] { check_name(place->parent); });
    };
    session_.vfs().lookup({}, place->parent, place->name, unless_ended(compare));
}

// `moved` is the working directory, or one above it.
void WorkingDirectories::find(InodeId moved) {
    pause_for_names_ += kPausePerPath;
    const auto tell = [=, this](const Result<std::string>& path) {
        if (path.is_ok()) return lead_kernel_to(moved, *path);
        KnownNodes& known = session_.known_nodes();
        const auto old = known.place_of(directory_);
        if (old && is_gone(path.code())) {
            known.left(*old);
            session_.notifier()->forget(
                session_.number(old->parent), old->name, [] { return true; }, [] {});
        }
        // One that was only moved out of this mount may come back.
        if (path.code() == Errc::noent) known.has_no_name(moved);
        next_directory();
    };
    session_.vfs().path_of(moved, unless_ended(tell));
}

// The kernel gives a move up when a lock is taken. The next round then tries again.
void WorkingDirectories::lead_kernel_to(InodeId moved, const std::string& path) {
    const auto reached = std::make_shared<bool>();
    const auto work = [=, this] { *reached = walk(mount_point_, device_, path); };
    const auto walked = [=, this] {
        if (!*reached) not_reached_.insert(moved);
        next_directory();
    };
    job_ = threads_.start(work, unless_ended(walked));
}

}  // namespace lumeofs::fusefs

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
    go_on();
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

void WorkingDirectories::follow(InodeId directory, bool removed, Task followed) {
    if (!running_ || !session_.known_nodes().had_place(directory)) return followed();
    if (removed) {
        forget_name(directory, followed);
        return session_.known_nodes().has_no_name(directory);
    }
    moved_.emplace(directory, std::move(followed));
    loop_.post([this] { go_on(); });
}

void WorkingDirectories::go_on() {
    if (busy_ || (moved_.empty() && !pause_over_)) return;
    busy_ = true;
    begin_round();
}

// The kernel may have a new directory of that name by then, and forget that one. Its place is
// given up too, so the next round leads the kernel there again.
void WorkingDirectories::forget_name(InodeId directory, const Task& then) {
    const auto place = session_.known_nodes().place_of(directory);
    if (!place) return loop_.post(then);
    const auto forgotten = [=, this] {
        session_.known_nodes().left(*place);
        then();
    };
    session_.notifier()->forget(
        session_.number(place->parent), place->name, [] { return true; }, unless_ended(forgotten));
}

void WorkingDirectories::begin_round() {
    whole_ = std::exchange(pause_over_, false);
    following_ = std::exchange(moved_, {});
    if (rounds_due_ == 0 && following_.empty()) return end_round();
    if (whole_ && rounds_due_ > 0) --rounds_due_;
    const auto found = std::make_shared<InUse>();
    const auto read = [found, device = device_, callers = std::exchange(callers_, {})] {
        *found = working_directories(device, callers);
    };
    const auto begin = [this, found] {
        pause_for_processes_ = found->processes * kPausePerLook;
        for (uint64_t ino : found->inodes) {
            if (whole_ || has_moved(InodeId{ino})) left_.push_back(InodeId{ino});
        }
        if (!found->inodes.empty()) rounds_due_ = kRoundsAfterUse;
        callers_.merge(found->threads);
        next_directory();
    };
    job_ = threads_.start(read, unless_ended(begin));
}

// By the news of this round: itself, or one above it. Old names may lead in a circle.
bool WorkingDirectories::has_moved(InodeId directory) const {
    const KnownNodes& known = session_.known_nodes();
    for (size_t steps = 0; steps < kMaxPathBytes && !following_.contains(directory); ++steps) {
        const auto place = known.place_of(directory);
        if (!place) return known.had_place(directory);
        directory = place->parent;
    }
    return true;
}

void WorkingDirectories::next_directory() {
    if (left_.empty()) return end_round();
    directory_ = left_.back();
    left_.pop_back();
    loop_.post([this] { check_name(directory_); });
}

void WorkingDirectories::end_round() {
    for (const auto& [directory, followed] : std::exchange(following_, {})) followed();
    if (whole_) {
        std::erase_if(not_reached_, [this](InodeId ino) { return !checked_.contains(ino); });
        const Nanos pause =
            pause_for_processes_ + std::min(std::exchange(pause_for_names_, 0), kPauseForNamesMax);
        loop_.after(std::max(kPauseLeast, pause), [this] {
            pause_over_ = true;
            go_on();
        });
    }
    checked_.clear();
    busy_ = false;
    go_on();
}

// Upwards, until a name differs from the kernel's.
void WorkingDirectories::check_name(InodeId at) {
    const KnownNodes& known = session_.known_nodes();
    if (!known.had_place(at) || !checked_.insert(at).second) return next_directory();
    const auto place = known.place_of(at);
    if (!place || not_reached_.erase(at) > 0) return find(at);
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
        if (!is_gone(path.code())) return next_directory();
        forget_name(directory_, [this] { next_directory(); });
        // One that was only moved out of this mount may come back.
        if (path.code() == Errc::noent) session_.known_nodes().has_no_name(moved);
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

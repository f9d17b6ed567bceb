// SPDX-License-Identifier: Apache-2.0
#include "fuse/serving/working_directories.h"

#include <utility>

#include "fuse/callers/callers.h"
#include "fuse/serving/session.h"

namespace lumeofs::fusefs {
namespace {

constexpr Nanos kPauseLeast = kSecond;
constexpr Nanos kPausePerLook = kMillisecond;  // at a process or a name, which takes 5 us
constexpr Nanos kPausePerPath = 20 * kMillisecond;
constexpr Nanos kPauseForNamesMax = 3 * kSecond;
constexpr int kRoundsAfterUse = 2;  // a program may come in by the kernel's cache
constexpr size_t kCallersMax = 1'000;

bool is_gone(Errc code) { return code == Errc::noent || code == Errc::stale; }

}  // namespace

WorkingDirectories::WorkingDirectories(RealLoop& loop, Session& session, dev_t device)
    : loop_(loop), session_(session), device_(device), threads_(loop) {
    next_directory();
}

void WorkingDirectories::used_by(pid_t thread) {
    rounds_due_ = kRoundsAfterUse;
    if (callers_.size() < kCallersMax) callers_.insert(thread);
}

void WorkingDirectories::end() {
    running_.end();
    loop_.forget_tasks();
}

void WorkingDirectories::begin_round() {
    // A snapshot never changes, and the numbers that /proc shows there are those of live inodes.
    if (rounds_due_ == 0 || session_.vfs().is_snapshot_mount()) return next_directory();
    --rounds_due_;
    const auto found = std::make_shared<InUse>();
    const auto read = [found, device = device_, callers = std::exchange(callers_, {})] {
        *found = working_directories(device, callers);
    };
    const auto begin = [this, found] {
        pause_for_processes_ = found->processes * kPausePerLook;
        for (uint64_t ino : found->inodes) left_.push_back(InodeId{ino});
        // A look-up of the old name that races with the move drops the new one, and says nothing.
        for (uint64_t ino : found->nameless) {
            KnownNodes& known = session_.known_nodes();
            if (const auto place = known.place_of(InodeId{ino})) known.left(*place);
        }
        if (!left_.empty()) rounds_due_ = kRoundsAfterUse;
        callers_.merge(found->threads);
        next_directory();
    };
    job_ = threads_.start(read, running_.guard(begin));
}

void WorkingDirectories::next_directory() {
    if (left_.empty()) {
        checked_.clear();
        stale_.clear();
        const Nanos pause =
            pause_for_processes_ + std::min(std::exchange(pause_for_names_, 0), kPauseForNamesMax);
        loop_.after(std::max(kPauseLeast, pause), [this] { begin_round(); });
        return;
    }
    directory_ = left_.back();
    left_.pop_back();
    climbed_.clear();
    loop_.post([this] { check_name(directory_); });
}

// Upwards, until a name differs from the kernel's.
void WorkingDirectories::check_name(InodeId at) {
    const KnownNodes& known = session_.known_nodes();
    if (stale_.contains(at)) return give_up();
    if (!known.had_place(at) || !checked_.insert(at).second) return next_directory();
    climbed_.push_back(at);
    const auto place = known.place_of(at);
    if (!place || KnownNodes::is_stand_in(place->parent)) return find(at);
    pause_for_names_ += kPausePerLook;
    const auto compare = [=, this](const Result<client::Attr>& attr) {
        if (attr.is_ok() ? attr->ino != at : is_gone(attr.code())) return find(at);
        loop_.post([=, this] { check_name(place->parent); });
    };
    session_.vfs().lookup({}, place->parent, place->name, running_.guard(compare));
}

// `moved` is the working directory, or one above it.
void WorkingDirectories::find(InodeId moved) {
    pause_for_names_ += kPausePerPath;
    session_.moved_directories()->lead_to(
        moved, [this](bool stale) { stale ? give_up() : next_directory(); });
}

// getcwd is to fail: the old path may be another directory by now. The next round tries again.
void WorkingDirectories::give_up() {
    stale_.insert(climbed_.begin(), climbed_.end());
    session_.moved_directories()->forget_name(directory_, [this] { next_directory(); });
}

}  // namespace lumeofs::fusefs

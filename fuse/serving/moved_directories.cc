// SPDX-License-Identifier: Apache-2.0
#include "fuse/serving/moved_directories.h"

#include <algorithm>
#include <cerrno>
#include <utility>

#include "fuse/serving/session.h"

namespace lumeofs::fusefs {
namespace {

constexpr int kPaths = 5;  // asked for and walked, while the kernel does not get there
constexpr Nanos kPathPause = 5 * kMillisecond;
constexpr int kUnderWayMax = 16;       // each may hold a thread that waits for a lock
constexpr size_t kWaitingMax = 1'000;  // more is dropped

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
    held_.clear();
}

void MovedDirectories::hear(client::DirectoryNews news) {
    std::erase_if(news.directories,
                  [this](InodeId ino) { return !session_.known_nodes().had_place(ino); });
    follow(std::move(news));
}

// One after the other: each walk of an exchange makes the kernel drop the other directory's name.
void MovedDirectories::follow(client::DirectoryNews news) {
    if (news.directories.empty()) return news.followed();
    const InodeId directory = news.directories.front();
    news.directories.erase(news.directories.begin());
    lead_soon(
        directory, [this, news] { follow(news); }, news.removed);
}

void MovedDirectories::wait_for(InodeId directory, Task then) {
    held_[++last_held_] = std::move(then);
    const Task let_go = [this, number = last_held_] {
        if (const auto held = held_.extract(number)) held.mapped()();
    };
    if (!ended_) loop_.after(kPatience, let_go);
    lead_soon(directory, let_go);
}

void MovedDirectories::lead_soon(InodeId directory, Task then, bool removed) {
    if (ended_ || std::max(waiting_, queue_.size()) >= kWaitingMax) return then ? then() : void();
    Wanted& wanted = wanted_[directory];
    wanted.removed |= removed;
    if (then) {
        wanted.then.push_back(std::move(then));
        ++waiting_;
    }
    if (!std::exchange(wanted.queued, true) && !wanted.under_way) queue_.push_back(directory);
    lead_next();
}

void MovedDirectories::lead_next() {
    if (queue_.empty() || under_way_ == kUnderWayMax) return;
    const InodeId directory = queue_.front();
    queue_.pop_front();
    ++under_way_;
    Wanted wanted = std::exchange(wanted_[directory], {.under_way = true, .then = {}});
    const auto done = [=, this, waiting = std::move(wanted.then)](auto...) {
        --under_way_;
        waiting_ -= waiting.size();
        wanted_[directory].under_way = false;
        wanted_[directory].queued ? queue_.push_back(directory) : void(wanted_.erase(directory));
        lead_next();
        for (const Task& then : waiting) then();
    };
    wanted.removed ? forget_name(directory, done) : lead_to(directory, done);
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
    Walking& walking = walks_[++last_walk_];
    const auto work = [=, this, &walking] {
        walking.error = walking.walk.run(mount_point_, device_, path);
    };
    const auto walked = [=, this, &walking, number = last_walk_] {
        if (ended_) return;
        const int error = walking.error;
        const Walk::Step last = walking.walk.last_step();
        // A replay that was refused has left the directory under a name that never was.
        if (const auto& old = walking.walk.old_name(); old && old->name.ends_with(" (deleted)"))
            session_.notifier()->forget(session_.number(old->parent), old->name, [] {});
        walks_.erase(number);
        // EXDEV: something is mounted on the way.
        const bool through = error == 0 || error == EXDEV;
        const bool late = through && !session_.known_nodes().arrived(last.directory, last.place);
        const bool another = error == 0 && last.directory && last.directory != directory;
        const bool moved_on = error == ENOENT || late || another;
        // The next walk may be wanted already.
        const auto wanted = wanted_.find(directory);
        if (moved_on && wanted != wanted_.end() && wanted->second.queued) return done(false);
        if ((error == ESTALE || moved_on) && paths < kPaths)
            return void(
                loop_.after(kPathPause, [=, this] { lead_to(directory, done, paths + 1); }));
        if (error == ESTALE) return forget_name(directory, [done] { done(true); });
        done(false);
    };
    walking.job = threads_.start(work, walked);
}

Walk* MovedDirectories::walk_by(pid_t thread) {
    for (auto& [number, walking] : walks_) {
        if (walking.walk.is_made_by(thread)) return &walking.walk;
    }
    return nullptr;
}

// By the time that the kernel obeys, the name may mean a new directory, whose place is given up
// too. And a rename of this mount may have taken ours to another name.
void MovedDirectories::forget_name(InodeId directory, const Task& done) {
    const auto place = session_.known_nodes().place_of(directory);
    if (!place) return loop_.post(done);
    const auto forgotten = [=, this] {
        if (ended_) return;
        session_.known_nodes().left(*place);
        forget_name(directory, done);
    };
    session_.notifier()->forget(session_.number(place->parent), place->name, forgotten);
}

}  // namespace lumeofs::fusefs

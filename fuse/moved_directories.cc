// SPDX-License-Identifier: Apache-2.0
#include "fuse/moved_directories.h"

#include <cerrno>
#include <utility>

#include "fuse/session.h"

namespace lumeofs::fusefs {
namespace {

constexpr int kPaths = 5;  // asked for and walked, while that lasts or the path changes
constexpr Nanos kPathPause = 5 * kMillisecond;
constexpr int kFollowingMax = 8;    // each may hold a thread that waits for a lock
constexpr size_t kNewsMax = 1'000;  // that waits; more is dropped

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
    Walking& walking = walks_[++last_walk_];
    const auto work = [=, this, &walking] {
        walking.error = walking.walk.run(mount_point_, device_, path);
    };
    const auto walked = [=, this, &walking, number = last_walk_] {
        if (ended_) return;
        const int error = walking.error;
        const Walk::Step last = walking.walk.last_step();
        walks_.erase(number);
        // EXDEV: something is mounted on the way.
        const bool through = error == 0 || error == EXDEV;
        const bool late = through && !session_.known_nodes().arrived(last.directory, last.place);
        const bool another = error == 0 && last.directory && last.directory != directory;
        if ((error == ESTALE || error == ENOENT || late || another) && paths < kPaths)
            return void(
                loop_.after(kPathPause, [=, this] { lead_to(directory, done, paths + 1); }));
        if (error == ESTALE) return forget_name(directory, [done] { done(true); });
        done(false);
    };
    walking.job = threads_.start(work, walked);
}

void MovedDirectories::lead_soon(InodeId directory, Task then) {
    if (ended_) return;
    const bool under_way = awaited_.contains(directory);
    awaited_[directory].push_back(std::move(then));
    if (!under_way) lead_next(directory);
}

void MovedDirectories::lead_next(InodeId directory) {
    const std::vector<Task> waiting = std::exchange(awaited_[directory], {});
    if (waiting.empty()) return void(awaited_.erase(directory));
    lead_to(directory, [=, this](bool) {
        for (const Task& then : waiting) then();
        lead_next(directory);
    });
}

void MovedDirectories::wait_for(InodeId directory, Task then) {
    held_[++last_held_] = std::move(then);
    const Task go_on = [this, number = last_held_] {
        if (const auto held = held_.extract(number)) held.mapped()();
    };
    loop_.after(kPatience, go_on);
    lead_soon(directory, go_on);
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

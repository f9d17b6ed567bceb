// SPDX-License-Identifier: Apache-2.0
#include "metad/jobs/snapshots/rollback_run.h"

#include <sys/stat.h>

#include <set>

#include "common/base/lifetime.h"
#include "metad/jobs/base/paths.h"

namespace lumeofs::metad {
namespace {

constexpr size_t kSkippedPathsKept = 20;
constexpr uint32_t kAttemptsPerEntry = 300;
constexpr Nanos kRollbackRetryAfter = kSecond;

bool is_one_of(Errc code, std::initializer_list<Errc> codes) {
    return std::ranges::find(codes, code) != codes.end();
}

}  // namespace

RollbackRun::RollbackRun(Leader& leader,
                         NamespaceService& names,
                         InodeId top,
                         uint64_t target,
                         uint64_t saved,
                         Ended ended)
    : leader_(leader),
      names_(names),
      top_(top),
      plan_(leader.state, top, target, saved),
      changed_(top, target, saved),
      ended_(std::move(ended)) {}

void RollbackRun::later(Nanos delay, Task task) {
    Task guarded = leader_.guarded(guarded_by(weak_from_this(), [this, task = std::move(task)] {
        if (ended_) task();
    }));
    if (delay == 0) return leader_.loop.post(std::move(guarded));
    leader_.loop.after(delay, std::move(guarded));
}

void RollbackRun::stop(const Status& why) {
    if (stopped_.is_ok()) stopped_ = why;
}

void RollbackRun::end(const Status& status) {
    if (ended_) std::exchange(ended_, nullptr)(status);
}

std::string RollbackRun::path_of(const RollbackEntry& entry) const {
    const std::string dir = Paths(leader_.state).called(entry.dir);
    return entry.name.empty() ? dir : (dir == "/" ? "" : dir) + "/" + entry.name;
}

// Runs only while no job does.
void RollbackRun::advance() {
    const bool has_snapshots = plan_.target.attr(top_) && plan_.saved.attr(top_);
    if (!has_snapshots) return end(Status(Errc::noent, "a snapshot that it needs was deleted"));
    if (!stopped_.is_ok()) return end(stopped_);
    const Task again = leader_.guarded(guarded_by(weak_from_this(), [this] { start(); }));
    if (!changed_.is_finished()) {
        if (changed_.advance(leader_.state, again)) start();
        return;
    }
    if (stack_.empty()) {
        if (pass_ == Pass::sweep) return end({});
        pass_ = static_cast<Pass>(static_cast<int>(pass_) + 1);
        stack_.push_back({.live = top_, .past = top_});
    }
    if (const Frame& dir = stack_.back(); dir.live == dir.past && !changed_.may_differ(dir.past)) {
        stack_.pop_back();
        return start();
    }
    if (Frame& frame = stack_.back(); frame.entries.empty() && !frame.at_end) {
        const auto touch = [&] {
            Frame copy = frame;
            ignore(read_page(copy), "it is read again");
            for (const Listed& entry : copy.entries) {
                plan_.live.child(frame.live, entry.name);
                plan_.target.child(frame.past, entry.name);
            }
        };
        if (!leader_.state.try_read(touch, again)) return;
        if (const Status read = read_page(frame); !read.is_ok()) return end(read);
    }
    if (stack_.back().entries.empty()) {
        leave_directory();
    } else if (pass_ == Pass::restore) {
        restore_entries();
    } else {
        remove_entries();
    }
    if (jobs_ == 0) start();
}

Status RollbackRun::read_page(Frame& frame) {
    const bool restores = pass_ == Pass::restore;
    const wire::MetaReplyT page = restores ? plan_.target.page(frame.past, frame.cookie)
                                           : plan_.live.page(frame.live, frame.cookie);
    const auto code = static_cast<Errc>(page.errc);
    if (code != Errc::ok && (restores || code != Errc::noent)) return Status(code);
    for (const auto& entry : page.entries) {
        frame.entries.push_back(
            {entry->name, InodeId{entry->ino}, S_ISDIR(uint32_t{entry->type} << 12)});
        frame.cookie = entry->cookie;
    }
    frame.at_end = page.at_end || page.entries.empty();
    return {};
}

void RollbackRun::leave_directory() {
    const Frame frame = std::move(stack_.back());
    stack_.pop_back();
    if (!frame.past) {
        begin({.goal = RollbackEntry::Goal::remove,
               .dir = frame.place.parent,
               .name = frame.place.name,
               .live = frame.live});
    } else if (pass_ == Pass::sweep) {
        begin({.goal = RollbackEntry::Goal::attributes,
               .dir = frame.live,
               .past = frame.past,
               .live = frame.live});
    }
}

// Concurrent jobs share no inode. A directory is the last of its batch.
void RollbackRun::restore_entries() {
    Frame& frame = stack_.back();
    std::set<InodeId> busy;
    for (bool descends = false; !descends && !frame.entries.empty(); frame.entries.pop_front()) {
        const Listed& one = frame.entries.front();
        const InodeId there = leader_.state.resolve(frame.live, one.name).value_or(one.ino);
        if (busy.contains(one.ino) || busy.contains(there)) return;
        busy.insert({one.ino, there});
        descends = one.is_directory;
        begin({.dir = frame.live, .name = one.name, .past = one.ino}, descends);
    }
}

void RollbackRun::remove_entries() {
    Frame& frame = stack_.back();
    std::set<InodeId> busy;
    while (!frame.entries.empty() && busy.insert(frame.entries.front().ino).second) {
        const Listed one = std::move(frame.entries.front());
        frame.entries.pop_front();
        const auto then = frame.past ? plan_.target.child(frame.past, one.name) : std::nullopt;
        const bool is_last = pass_ == Pass::sweep;
        if (then && one.is_directory && S_ISDIR(then->mode) &&
            (is_last ? plan_.can_stand_for(one.ino, InodeId{then->ino})
                     : plan_.keeps_directory(one.ino, InodeId{then->ino})))
            return stack_.push_back({.live = one.ino, .past = InodeId{then->ino}});
        if (then && (is_last || !one.is_directory)) continue;  // the second pass replaces it
        if (plan_.is_new(one.ino) || (!is_last && plan_.target.attr(one.ino))) continue;
        if (one.is_directory)
            return stack_.push_back({.live = one.ino, .place = {frame.live, one.name}});
        begin({.goal = RollbackEntry::Goal::remove,
               .dir = frame.live,
               .name = one.name,
               .live = one.ino});
    }
}

void RollbackRun::begin(RollbackEntry entry, bool descends) {
    ++jobs_;
    later(0, [this, job = std::make_shared<Job>(Job{std::move(entry), descends})] { step(job); });
}

void RollbackRun::step(const JobPtr& job) {
    const auto next = std::make_shared<const RollbackStep>(plan_.next(job->entry));
    if (next->op.type == wire::MutationOp::NONE) return finish(job);
    // The early check spares a busy writer the recall of its lease.
    if (const Status allowed = plan_.check(job->entry, *next); !allowed.is_ok())
        return skip(job, allowed.code());
    if (++job->attempts > kAttemptsPerEntry) {
        stop(Status(Errc::busy, path_of(job->entry) + ": it stays busy"));
        return finish(job);
    }
    const std::weak_ptr<RollbackRun> weak = weak_from_this();
    names_.carry_out(
        next->op,
        [weak, job, next](const wire::MetaReplyT& reply) {
            if (const auto self = weak.lock()) self->answered(job, *next, reply);
        },
        [weak, job, next] {
            const auto self = weak.lock();
            return self && self->ended_ ? self->plan_.check(job->entry, *next)
                                        : Status(Errc::canceled);
        });
}

void RollbackRun::answered(const JobPtr& job,
                           const RollbackStep& taken,
                           const wire::MetaReplyT& reply) {
    const auto code = static_cast<Errc>(reply.errc);
    if (!ended_ || code == Errc::not_leader) return;  // the next leader begins again
    const bool reuses = taken.op.AsLink() || taken.op.AsRename();
    Nanos delay = 0;
    if (code == Errc::ok) {
        ++changes;
        if (reply.more) job->attempts = 0;
        plan_.applied(job->entry, taken, reply);
        if (job->entry.unnamed) leader_.clients.held_by_jobs.insert(job->entry.unnamed);
    } else if (reuses && !job->entry.is_separate && is_one_of(code, {Errc::xdev, Errc::dquot})) {
        job->entry.is_separate = true;
        job->entry.live = {};
    } else if (is_one_of(code, {Errc::busy, Errc::unavailable, Errc::again, Errc::timedout})) {
        delay = kRollbackRetryAfter;
    } else if (is_one_of(code,
                         {Errc::conflict,
                          Errc::stale,
                          Errc::exist,
                          Errc::noent,
                          Errc::notempty,
                          Errc::perm})) {
        return skip(job, code);
    } else {
        const std::string why = reply.text.empty() ? errc_text(code) : reply.text;
        stop(Status(code, path_of(job->entry) + ": " + why));
        return finish(job);
    }
    later(delay, [this, job] { step(job); });
}

// The third pass meets again whatever the first one skips.
void RollbackRun::skip(const JobPtr& job, Errc why) {
    if (pass_ != Pass::prune && ++skipped <= kSkippedPathsKept) {
        const auto attr = plan_.live.attr(job->entry.live);
        const bool has_snapshots = attr && !leader_.state.snapshots(0, 1, job->entry.live).empty();
        const char* reason = why != Errc::notempty ? "changed during the rollback"
                             : has_snapshots       ? "has snapshots of its own"
                                                   : "is not empty";
        skipped_paths.push_back(path_of(job->entry) + ": " + reason);
    }
    job->descends = false;
    finish(job);
}

void RollbackRun::finish(const JobPtr& job) {
    plan_.finished(job->entry);
    leader_.clients.held_by_jobs.erase(job->entry.unnamed);
    if (job->descends && job->entry.live)
        stack_.push_back({.live = job->entry.live, .past = job->entry.past});
    if (--jobs_ == 0) start();
}

}  // namespace lumeofs::metad

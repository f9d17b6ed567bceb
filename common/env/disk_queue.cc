// SPDX-License-Identifier: Apache-2.0
#include "common/env/disk_queue.h"

#include <algorithm>

#include "common/base/result.h"
#include "common/env/shortage.h"

namespace lumeofs {
namespace {

constexpr size_t kTurnsWhenIdle = 4;
constexpr size_t kReadsPerOwnerMin = 64;  // may wait even if others have filled the queue
constexpr Nanos kUsersRemembered = 200 * kMillisecond;
constexpr Nanos kPauseMax = 100 * kMillisecond;  // guarantees background work a share
// Stalls are counted in ticks, so that a suspended process does not blame its disks.
constexpr Nanos kStallTick = 100 * kMillisecond;
// One a second. After that the disk fails, so that its replicas are repaired elsewhere.
constexpr int kRetriesWhenFull = 600;

}  // namespace

DiskQueue::DiskQueue(Loop& loop, std::unique_ptr<IoWorkers> workers, Events events)
    : loop_(loop), events_(std::move(events)), workers_(std::move(workers)) {}

// A hung call may outlive the queue, and must not take callbacks along.
DiskQueue::~DiskQueue() {
    lifetime_.end();
    for (const JobPtr& job : running_) job->done.clear();
}

// --- writes

void DiskQueue::write(Write write) {
    if (!failure_.is_ok()) return;
    write_bytes_ += write.bytes;
    writes_.push_back({std::move(write), {}});
    schedule();
}

void DiskQueue::when_written(Task done) {
    if (!is_writing()) return loop_.post(std::move(done));
    if (writes_.empty()) return writing_->done.push_back(std::move(done));
    writes_.push_back({{}, std::move(done)});
    start_writes();
}

void DiskQueue::schedule() {
    if (writing_ || std::exchange(scheduled_, true)) return;
    loop_.at_end_of_batch([this] {
        scheduled_ = false;
        start_writes();
    });
}

bool DiskQueue::Job::write_next() {
    const Status result = writes[next++].call();
    if (status.is_ok()) status = result;
    return next < writes.size() && status.is_ok();
}

bool DiskQueue::Job::lacks_space() const {
    return status.code() == Errc::nospc && writes[next - 1].bytes != 0;
}

// A job ends where somebody waits.
DiskQueue::JobPtr DiskQueue::take_writes() {
    auto job = std::make_shared<Job>();
    for (; !writes_.empty() && !writes_.front().done; writes_.pop_front())
        job->writes.push_back(std::move(writes_.front().write));
    for (; !writes_.empty() && writes_.front().done; writes_.pop_front())
        job->done.push_back(std::move(writes_.front().done));
    return job;
}

void DiskQueue::start_writes() {
    if (writing_ || writes_.empty()) return;
    writing_ = take_writes();
    continue_writes();
}

void DiskQueue::continue_writes() {
    const JobPtr job = writing_;
    const auto finished = [this, job] {
        if (writing_ != job) return;  // drained or stopped
        finish_writes();
        start_writes();
    };
    launch(
        job, [job] { return job->write_next(); }, finished);
}

// A new job, because the completion of this one may still be on its way to the loop.
void DiskQueue::repeat_last_write() {
    const JobPtr tried = std::exchange(writing_, std::make_shared<Job>());
    writing_->writes.swap(tried->writes);
    writing_->done.swap(tried->done);
    writing_->next = tried->next - 1;
    release(tried);
    retry_.start(kSecond, [this] {
        if (is_shortage(wait_.why.code())) wait_.shortage_ended = loop_.now();
        continue_writes();
    });
    if (wait_.why.code() != tried->status.code())
        loop_.post([this, why = tried->status] { events_.waiting(why); });
    wait_.why = tried->status;
}

void DiskQueue::finish_writes() {
    // A shortage has no limit: however long it lasts, the disk is good.
    if (events_.waiting && (is_shortage(writing_->status.code()) ||
                            (writing_->lacks_space() && wait_.retries++ < kRetriesWhenFull)))
        return repeat_last_write();
    const JobPtr job = std::exchange(writing_, nullptr);
    wait_ = {.shortage_ended = wait_.shortage_ended};
    release(job);
    if (!job->status.is_ok()) return fail(job->status);
    for (const Write& write : job->writes) {
        write_bytes_ -= write.bytes;
        if (write.retire) write.retire();
    }
    job->writes.clear();
    loop_.post([this] { events_.changed(); });
}

Status DiskQueue::drain() {
    if (writing_ && !retry_.running()) {
        if (!workers_->wait()) return give_up();
        finish_writes();
    }
    while (!writing_ && !writes_.empty()) {
        writing_ = take_writes();
        LFS_TRY(run_now([job = writing_] { return !job->canceled && job->write_next(); }));
        finish_writes();
    }
    return is_full() ? wait_.why : failure_;
}

Status DiskQueue::run_now(IoWorkers::Step step) {
    LFS_TRY(failure_);
    return workers_->run_now(std::move(step)) ? ok_status() : give_up();
}

Status DiskQueue::give_up() {
    fail(Status(Errc::io, "the disk does not respond, and the server cannot wait for it"));
    return failure_;
}

// --- reads and background work

void DiskQueue::read(IoPriority priority, std::function<IoWorkers::Step()> start, Task done) {
    if (!failure_.is_ok()) return loop_.post(std::move(done));
    if (priority == IoPriority::user) {
        note_user();
        reads_.push(owner_, {std::move(start), std::move(done)});
        return start_reads();
    }
    when_turn([this, start = std::move(start), done = std::move(done)](const Turn& turn) {
        if (!failure_.is_ok()) return done();
        turn_reads_.push_back({start, [turn, done] { done(); }});
        start_reads();
    });
}

bool DiskQueue::has_room_for_reads(uint64_t owner) const {
    const bool is_modest = owner != 0 && reads_.size_of(owner) < kReadsPerOwnerMin;
    return reads_.size() + turns_.size() < (is_modest ? 2 : 1) * kWaitingReadsMax;
}

DiskQueue::Read DiskQueue::take_read() {
    if (turn_reads_.empty()) return reads_.pop();
    Read next = std::move(turn_reads_.back());
    turn_reads_.pop_back();
    return next;
}

void DiskQueue::start_reads() {
    while (reading_ < depth_.value() && reads_.size() + turn_reads_.size() > 0) {
        Read next = take_read();
        ++reading_;
        const auto job = std::make_shared<Job>();
        job->done.push_back(std::move(next.done));
        launch(job, next.start(), [this, job, began = loop_.now()] {
            --reading_;
            depth_.note_read(loop_.now() - began, !reads_.empty());
            release(job);
            start_reads();
        });
    }
}

bool DiskQueue::has_users() const { return loop_.now() - user_seen_ < kUsersRemembered; }

void DiskQueue::when_turn(std::function<void(const Turn&)> work) {
    turns_.push_back(std::move(work));
    start_turns();
}

void DiskQueue::start_turns() {
    const size_t most = pause_.running() ? 0 : has_users() ? 1 : kTurnsWhenIdle;
    for (; !turns_.empty() && (turns_running_ < most || !failure_.is_ok()); turns_.pop_front()) {
        ++turns_running_;
        loop_.post([this, work = std::move(turns_.front())] {
            work(Turn(this,
                      lifetime_.guard([this, began = loop_.now()](void*) { end_turn(began); })));
        });
    }
}

// Background work gets a third of the time.
void DiskQueue::end_turn(Nanos began) {
    --turns_running_;
    const Nanos pause = has_users() ? std::min(2 * (loop_.now() - began), kPauseMax) : 0;
    pause > 0 ? pause_.start(pause, [this] { start_turns(); }) : start_turns();
}

// --- running jobs

void DiskQueue::launch(const JobPtr& job, IoWorkers::Step step, Task done) {
    running_.push_back(job);
    if (!ticker_.running()) ticker_.repeat(kStallTick, [this] { tick(); });
    auto watched = [job, step = std::move(step)] {
        const bool more = !job->canceled && step();
        job->advanced = true;
        return more;
    };
    workers_->run(std::move(watched), std::move(done));
}

void DiskQueue::release(const JobPtr& job) {
    running_.remove(job);
    silent_ = 0;
    for (Task& done : std::exchange(job->done, {})) loop_.post(std::move(done));
}

Nanos DiskQueue::disk_time_since(Nanos began) const {
    return loop_.now() - std::max(began, wait_.shortage_ended);
}

Nanos DiskQueue::longest_call() const {
    Nanos longest = 0;
    for (const JobPtr& job : running_) longest = std::max(longest, job->silent);
    return longest;
}

// A busy disk completes some call in every tick or two, however long its queue is.
void DiskQueue::tick() {
    if (running_.empty()) return ticker_.stop();
    silent_ += kStallTick;
    for (const JobPtr& job : running_) {
        job->silent = job->advanced.exchange(false) ? 0 : job->silent + kStallTick;
        silent_ = std::min(silent_, job->silent);
    }
    const bool stalls = is_stalled() && !is_shortage(wait_.why.code());
    if (silent_ > kStallTick || stalls) stalls_.add(kStallTick, loop_.now());
    if (longest_call() >= kFailedAfter)
        return fail(Status(Errc::io, "the disk has not responded for two minutes"));
    if (longest_call() == kStalledAfter) events_.changed();
}

void DiskQueue::fail(const Status& why) {
    stop(why);
    events_.failed(why);
}

void DiskQueue::stop(const Status& why) {
    if (!failure_.is_ok()) return;
    failure_ = Status(Errc::io, why.to_string());
    if (writing_) running_.push_back(std::exchange(writing_, nullptr));
    retry_.stop();
    wait_ = {};
    write_bytes_ = 0;
    for (const JobPtr& job : std::exchange(running_, {})) {
        job->canceled = true;
        release(job);
    }
    for (Entry& entry : std::exchange(writes_, {})) {
        if (entry.done) loop_.post(std::move(entry.done));
    }
    while (reads_.size() + turn_reads_.size() > 0) loop_.post(take_read().done);
    start_turns();
    loop_.post([this] { events_.changed(); });
}

}  // namespace lumeofs

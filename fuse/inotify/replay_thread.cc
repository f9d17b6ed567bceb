// SPDX-License-Identifier: Apache-2.0
#include "fuse/inotify/replay_thread.h"

#include <sched.h>
#include <sys/eventfd.h>
#include <sys/prctl.h>

#include <cerrno>
#include <csignal>
#include <utility>

#include "common/base/assert.h"
#include "fuse/nodes/own_mount.h"

namespace lumeofs::fusefs {
namespace {

bool separate_from_process(unsigned kept_descriptor) {
    sigset_t all;
    sigfillset(&all);
    pthread_sigmask(SIG_BLOCK, &all, nullptr);
    prctl(PR_SET_NAME, "lumeofs-replay");
    return close_range(kept_descriptor + 1, ~0U, CLOSE_RANGE_UNSHARE) == 0 &&
           (kept_descriptor == 0 || close_range(0, kept_descriptor - 1, 0) == 0) &&
           unshare(CLONE_FS) == 0;
}

}  // namespace

ReplayThread::ReplayThread(RealLoop& loop)
    : loop_(loop), finished_(eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK)) {
    LFS_ASSERT(finished_ && loop_.watch(finished_.get(), [this] { collect(); }));
    thread_ = std::thread([this] { work(); });
    id_.wait(0);
}

ReplayThread::~ReplayThread() {
    {
        const std::lock_guard lock(mutex_);
        ends_ = true;
    }
    changed_.notify_one();
    thread_.join();
}

void ReplayThread::run(Identity identity, Job job, std::function<void(int error)> done) {
    LFS_ASSERT(!done_);
    done_ = std::move(done);
    {
        const std::lock_guard lock(mutex_);
        job_ = std::move(job);
        identity_ = identity;
    }
    changed_.notify_one();
}

void ReplayThread::work() {
    const bool is_separate = separate_from_process(static_cast<unsigned>(finished_.get()));
    id_ = gettid();
    id_.notify_one();
    ReplayCalls calls;
    std::unique_lock lock(mutex_);
    for (;;) {
        changed_.wait(lock, [this] { return ends_ || job_; });
        if (ends_) return;
        const Job job = std::exchange(job_, nullptr);
        const gid_t group = identity_ == Identity::replay ? kReplayGroup : getegid();
        lock.unlock();
        const int result = is_separate && use_group(group) ? job(calls) : EPERM;
        lock.lock();
        result_ = result;
        lock.unlock();
        eventfd_write(finished_.get(), 1);
        lock.lock();
    }
}

void ReplayThread::collect() {
    eventfd_t count = 0;
    if (eventfd_read(finished_.get(), &count) != 0) return;
    std::unique_lock lock(mutex_);
    const int result = result_;
    lock.unlock();
    std::exchange(done_, nullptr)(result);
}

}  // namespace lumeofs::fusefs

// SPDX-License-Identifier: Apache-2.0
// JobThread: makes system calls in the client's own mount, one job at a time.
//
// It has descriptors and a working directory of its own. `Calls` holds those descriptors, so it is
// created and destroyed in the thread. The thread never runs the loop's tasks.
// single-thread: the loop, but for the destructor.
#pragma once

#include <sched.h>
#include <sys/eventfd.h>

#include <atomic>
#include <cerrno>
#include <condition_variable>
#include <csignal>
#include <functional>
#include <mutex>
#include <thread>
#include <utility>

#include "common/base/assert.h"
#include "common/env/real_loop.h"
#include "fuse/kernel/owned_fd.h"
#include "fuse/nodes/own_mount.h"

namespace lumeofs::fusefs {

template <typename Calls>
class JobThread {
public:
    using Job = std::function<int(Calls&)>;
    using Done = std::function<void(int error)>;

    JobThread(RealLoop& loop, const char* name)
        : loop_(loop), finished_(eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK)) {
        LFS_ASSERT(finished_ && loop_.watch(finished_.get(), [this] { collect(); }));
        thread_ = std::thread([this, name] { work(name); });
        id_.wait(0);
    }

    // Requires: end() was called, and the kernel waits for no answer any more.
    ~JobThread() {
        {
            const std::lock_guard lock(mutex_);
            ends_ = true;
        }
        changed_.notify_one();
        thread_.join();
    }

    pid_t id() const { return id_; }
    bool is_busy() const { return bool(done_); }
    void end() { loop_.unwatch(finished_.get()); }

    // `done` gets the job's result, or EPERM if the thread has no descriptors of its own.
    void run(Job job, Done done) {
        LFS_ASSERT(!is_busy());
        done_ = std::move(done);
        {
            const std::lock_guard lock(mutex_);
            job_ = std::move(job);
        }
        changed_.notify_one();
    }

private:
    void work(const char* name) {
        sigset_t all;
        sigfillset(&all);
        pthread_sigmask(SIG_BLOCK, &all, nullptr);
        const bool is_separate = separate_thread(name, finished_.get()) && unshare(CLONE_FS) == 0;
        id_ = gettid();
        id_.notify_one();
        Calls calls;
        std::unique_lock lock(mutex_);
        for (;;) {
            changed_.wait(lock, [this] { return ends_ || job_; });
            if (ends_) return;
            const Job job = std::exchange(job_, nullptr);
            lock.unlock();
            result_ = is_separate ? job(calls) : EPERM;
            eventfd_write(finished_.get(), 1);
            lock.lock();
        }
    }

    void collect() {
        eventfd_t count = 0;
        if (eventfd_read(finished_.get(), &count) == 0) std::exchange(done_, nullptr)(result_);
    }

    RealLoop& loop_;
    const OwnedFd finished_;  // an eventfd, which both tables of descriptors have
    Done done_;
    std::atomic<pid_t> id_ = 0;
    std::atomic<int> result_ = 0;
    std::mutex mutex_;  // guards the next two
    Job job_;
    bool ends_ = false;
    std::condition_variable changed_;
    std::thread thread_;
};

}  // namespace lumeofs::fusefs

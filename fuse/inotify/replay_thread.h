// SPDX-License-Identifier: Apache-2.0
// ReplayThread: runs one job at a time, with descriptors and a working directory of its own.
//
// It never runs the loop's tasks and starts no thread, so nothing else gets its identity. It does
// not keep /dev/fuse open (fuse/nodes/walk.cc). single-thread: the loop, but for the destructor.
#pragma once

#include <atomic>
#include <condition_variable>
#include <functional>
#include <mutex>
#include <thread>

#include "common/env/real_loop.h"
#include "fuse/inotify/replay_calls.h"

namespace lumeofs::fusefs {

class ReplayThread {
public:
    using Job = std::function<int(ReplayCalls&)>;
    enum class Identity { ordinary, replay };

    explicit ReplayThread(RealLoop& loop);
    // Requires: end() was called, and the kernel waits for no answer any more.
    ~ReplayThread();

    pid_t id() const { return id_; }
    // `done` gets the job's result. If the thread cannot take the identity, the job does not run.
    void run(Identity identity, Job job, std::function<void(int error)> done);
    void end() { loop_.unwatch(finished_.get()); }

private:
    void work();
    void collect();

    RealLoop& loop_;
    const OwnedFd finished_;  // an eventfd, which both tables of descriptors have
    std::function<void(int)> done_;
    std::atomic<pid_t> id_ = 0;
    std::mutex mutex_;  // guards the next four
    Job job_;
    Identity identity_ = Identity::ordinary;
    int result_ = 0;
    bool ends_ = false;
    std::condition_variable changed_;
    std::thread thread_;
};

}  // namespace lumeofs::fusefs

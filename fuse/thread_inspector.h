// SPDX-License-Identifier: Apache-2.0
// ThreadInspector: reads the state of a program's thread on a side thread. The files in /proc are
// locked during an execve(2), which may itself be waiting for this mount to close a descriptor.
// single-thread: the loop. Destroy it after the loop has stopped.
#pragma once

#include <list>
#include <memory>

#include "common/env/side_threads.h"
#include "fuse/callers.h"

namespace lumeofs::fusefs {

class ThreadInspector {
public:
    explicit ThreadInspector(RealLoop& loop) : threads_(loop) {}

    void operator()(pid_t thread, const std::function<void(client::ThreadState)>& done) {
        const auto state = std::make_shared<client::ThreadState>();
        const auto job = jobs_.emplace(jobs_.end());
        *job = threads_.start([state, thread] { *state = thread_state(thread); },
                              [this, job, state, done] {
                                  done(*state);
                                  jobs_.erase(job);
                              });
    }

private:
    SideThreads threads_;
    std::list<std::unique_ptr<SideJob>> jobs_;
};

}  // namespace lumeofs::fusefs

// SPDX-License-Identifier: Apache-2.0
// ThreadInspector: reads the state of a program's thread on a side thread. The files in /proc are
// locked during an execve(2), which may itself be waiting for this mount to close a descriptor.
// single-thread: the loop. Destroy it after the loop has stopped.
#pragma once

#include <list>
#include <memory>

#include "common/env/side_threads.h"
#include "fuse/callers/callers.h"
#include "fuse/callers/inspection_choice.h"

namespace lumeofs::fusefs {

class ThreadInspector {
public:
    explicit ThreadInspector(RealLoop& loop) : threads_(loop) {}

    void operator()(pid_t thread, const std::function<void(client::ThreadState)>& done) {
        inspect(thread_state, thread, done);
    }
    void find_call(pid_t thread, const std::function<void(SystemCall)>& done) {
        client::is_unidentified(thread) ? done({}) : inspect(call_of, thread, done);
    }
    void find_writable_mapping(pid_t thread,
                               dev_t device,
                               uint64_t ino,
                               const std::function<void(std::optional<bool>)>& done) {
        inspect([=](pid_t pid) { return has_writable_mapping(pid, device, ino); }, thread, done);
    }
    InspectionChoice& choice() { return choice_; }

private:
    template <typename Read, typename T>
    void inspect(Read read, pid_t thread, const std::function<void(T)>& done) {
        const auto found = std::make_shared<T>();
        const auto job = jobs_.emplace(jobs_.end());
        *job = threads_.start([read, found, thread] { *found = read(thread); },
                              [this, job, found, done] {
                                  done(*found);
                                  jobs_.erase(job);
                              });
    }

    InspectionChoice choice_;
    SideThreads threads_;
    std::list<std::unique_ptr<SideJob>> jobs_;
};

}  // namespace lumeofs::fusefs

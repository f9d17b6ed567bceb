// SPDX-License-Identifier: Apache-2.0
// TimedLoop: one program's share of a loop, with the time that its tasks take.
// Thread-safe: post. The rest is single-thread: the loop.
#pragma once

#include <algorithm>

#include "bench/leader_scale/task_profile.h"
#include "common/env/real_loop.h"
#include "common/env/side_threads.h"

namespace lumeofs::leader_scale {

class TimedLoop final : public Loop, public SideWork {
public:
    explicit TimedLoop(RealLoop& loop) : loop_(loop) {}

    Nanos now() const override { return loop_.now(); }
    Nanos wall_now() const override { return loop_.wall_now(); }
    void post(Task task) override { loop_.post(timed(std::move(task))); }
    TimerId after(Nanos delay, Task task) override {
        return loop_.after(delay, timed(std::move(task)));
    }
    void cancel(TimerId timer) override { loop_.cancel(timer); }
    void at_end_of_batch(Task idle) override { loop_.at_end_of_batch(timed(std::move(idle))); }
    std::unique_ptr<SideJob> start(Task work, Task done) override {
        return side_.start(std::move(work), timed(std::move(done)));
    }

    Nanos processor = 0, longest_elapsed = 0;
    TaskProfile longest;  // by processor time

private:
    Task timed(Task task) {
        return [this, task = std::move(task)] {
            TaskProfile profile = TaskProfile::run(task);
            processor += profile.processor;
            longest_elapsed = std::max(longest_elapsed, profile.elapsed);
            if (profile.processor > longest.processor) longest = std::move(profile);
        };
    }

    RealLoop& loop_;
    SideThreads side_{loop_};
};

}  // namespace lumeofs::leader_scale

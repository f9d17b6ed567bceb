// SPDX-License-Identifier: Apache-2.0
// TimedLoop: one program's share of a loop, with the time that its tasks take.
// Thread-safe: post. The rest is single-thread: the loop.
#pragma once

#include <algorithm>
#include <ctime>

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

    Nanos processor = 0, longest_processor = 0, longest_elapsed = 0;

private:
    static Nanos thread_time() {
        timespec time{};
        clock_gettime(CLOCK_THREAD_CPUTIME_ID, &time);
        return time.tv_sec * kSecond + time.tv_nsec;
    }
    Task timed(Task task) {
        return [this, task = std::move(task)] {
            const Nanos began = now(), before = thread_time();
            task();
            const Nanos used = thread_time() - before;
            processor += used;
            longest_processor = std::max(longest_processor, used);
            longest_elapsed = std::max(longest_elapsed, now() - began);
        };
    }

    RealLoop& loop_;
    SideThreads side_{loop_};
};

}  // namespace lumeofs::leader_scale

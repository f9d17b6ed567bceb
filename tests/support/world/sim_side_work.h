// SPDX-License-Identifier: Apache-2.0
// SideWork in virtual time: the work and its end are tasks of the loop, a random time apart, with
// others before and between them. single-thread: the simulation.
#pragma once

#include <memory>
#include <utility>

#include "common/base/prng.h"
#include "common/env/side_work.h"

namespace lumeofs::sim {

class SimSideWork final : public SideWork {
public:
    SimSideWork(Loop& loop, Prng& random) : loop_(loop), random_(random) {}

    std::unique_ptr<SideJob> start(Task work, Task done) override {
        auto job = std::make_unique<Job>(loop_);
        Timer& timer = job->timer;
        timer.start(some_time(), [this, &timer, work = std::move(work), done = std::move(done)] {
            work();
            timer.start(some_time(), done);
        });
        return job;
    }

private:
    struct Job final : SideJob {
        explicit Job(Loop& loop) : timer(loop) {}
        Timer timer;
    };
    Nanos some_time() { return static_cast<Nanos>(random_.below(kSecond / 2)); }

    Loop& loop_;
    Prng& random_;
};

}  // namespace lumeofs::sim

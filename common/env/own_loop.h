// SPDX-License-Identifier: Apache-2.0
// OwnLoop: the loop as the parts of one object see it, of a disk or a mount. Tasks that they leave
// there are forgotten with it, or by forget_tasks(). single-thread: the loop.
#pragma once

#include <utility>

#include "common/base/lifetime.h"
#include "common/base/log_scope.h"
#include "common/env/loop.h"

namespace lumeofs {

class OwnLoop final : public Loop {
public:
    // The log lines of its tasks name `group`.
    explicit OwnLoop(Loop& loop, uint32_t group = 0) : loop_(loop), group_(group) {}

    Nanos now() const override { return loop_.now(); }
    Nanos wall_now() const override { return loop_.wall_now(); }
    void post(Task task) override { loop_.post(own(std::move(task))); }
    TimerId after(Nanos delay, Task task) override {
        return loop_.after(delay, own(std::move(task)));
    }
    void cancel(TimerId timer) override { loop_.cancel(timer); }
    void at_end_of_batch(Task idle) override { loop_.at_end_of_batch(own(std::move(idle))); }
    void offload(Task work, Task done) override {
        loop_.offload(std::move(work), own(std::move(done)));
    }
    const Timings* turns() const override { return loop_.turns(); }
    // At once if that time is past.
    void at(Nanos when, Task task) {
        const Nanos wait = when - loop_.now();
        if (wait <= 0) return task();
        after(wait, std::move(task));
    }
    void forget_tasks() { lifetime_.restart(); }

private:
    Task own(Task task) const {
        return lifetime_.guard([group = group_, task = std::move(task)] {
            const LogScope scope(group != 0 ? group : LogScope::group());
            task();
        });
    }

    Loop& loop_;
    uint32_t group_;
    Lifetime lifetime_;
};

}  // namespace lumeofs

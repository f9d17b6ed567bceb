// SPDX-License-Identifier: Apache-2.0
// OwnLoop: the loop as the parts of one object see it, of a disk or a mount. Tasks that they leave
// there are forgotten with it, or by forget_tasks(). single-thread: the loop.
#pragma once

#include <memory>
#include <utility>

#include "common/base/log_scope.h"
#include "common/env/loop.h"

namespace lumeofs {

class OwnLoop final : public Loop {
public:
    // The log lines of its tasks name `group`.
    explicit OwnLoop(Loop& loop, uint32_t group = 0) : loop_(loop), group_(group) {}

    Nanos now() const override { return loop_.now(); }
    Nanos wall_now() const override { return loop_.wall_now(); }
    void post(Task task) override { loop_.post(while_alive(std::move(task))); }
    TimerId after(Nanos delay, Task task) override {
        return loop_.after(delay, while_alive(std::move(task)));
    }
    void cancel(TimerId timer) override { loop_.cancel(timer); }
    void at_end_of_batch(Task idle) override {
        loop_.at_end_of_batch(while_alive(std::move(idle)));
    }
    void offload(Task work, Task done) override {
        loop_.offload(std::move(work), while_alive(std::move(done)));
    }
    const Timings* turns() const override { return loop_.turns(); }
    // At once if that time is past.
    void at(Nanos when, Task task) {
        const Nanos wait = when - loop_.now();
        if (wait <= 0) return task();
        after(wait, std::move(task));
    }
    void forget_tasks() { alive_ = std::make_shared<char>(); }

private:
    Task while_alive(Task task) const {
        return [alive = std::weak_ptr<char>(alive_), group = group_, task = std::move(task)] {
            const LogScope scope(group != 0 ? group : LogScope::group());
            if (!alive.expired()) task();
        };
    }

    Loop& loop_;
    uint32_t group_;
    std::shared_ptr<char> alive_ = std::make_shared<char>();
};

}  // namespace lumeofs

// SPDX-License-Identifier: Apache-2.0
// A Loop on virtual time that is turned by hand: run_until() takes tasks and then the next timer.
// single-thread.
#pragma once

#include <algorithm>
#include <deque>
#include <functional>
#include <map>
#include <utility>

#include "common/env/loop.h"

namespace lumeofs {

class FakeLoop final : public Loop {
public:
    Nanos now() const override { return now_; }
    Nanos wall_now() const override { return now_ + wall_ahead; }
    void post(Task task) override { tasks_.push_back(std::move(task)); }
    TimerId after(Nanos delay, Task task) override {
        const Nanos when = when_[++last_timer_] = now_ + std::max<Nanos>(delay, 0);
        timers_[{when, last_timer_}] = std::move(task);
        return last_timer_;
    }
    void cancel(TimerId timer) override {
        if (const auto when = when_.extract(timer)) timers_.erase({when.mapped(), timer});
    }
    void at_end_of_batch(Task idle) override { post(std::move(idle)); }

    // All that can run without time passing.
    void run_ready() {
        while (run_task()) {
        }
    }
    bool step() { return run_task() || fire_timer(INT64_MAX); }
    // Turns until `done` or the virtual time is over; true if `done`.
    bool run_until(const std::function<bool()>& done, Nanos limit = 600 * kSecond) {
        const Nanos end = now_ + limit;
        while (!done()) {
            if (now_ > end || !step()) return done();
        }
        return true;
    }
    // Time passes and nothing runs: the process was stopped.
    void stand_still(Nanos time) { now_ += time; }
    void run_for(Nanos time) {
        const Nanos end = now_ + time;
        while (run_task() || fire_timer(end)) {
        }
        now_ = std::max(now_, end);
    }
    // Timers fire, but the tasks that they bring about wait: the network and the disk are slow.
    void fire_timers_for(Nanos time) {
        const Nanos end = now_ + time;
        while (fire_timer(end)) {
        }
        now_ = end;
    }
    // The process has died.
    void drop_all() {
        tasks_.clear();
        timers_.clear();
        when_.clear();
    }

    Nanos wall_ahead = 1'700'000'000 * kSecond;

private:
    bool run_task() {
        if (tasks_.empty()) return false;
        const Task task = std::move(tasks_.front());
        tasks_.pop_front();
        task();
        return true;
    }
    bool fire_timer(Nanos until) {
        if (timers_.empty() || timers_.begin()->first.first > until) return false;
        const auto timer = timers_.extract(timers_.begin());
        now_ = std::max(now_, timer.key().first);
        when_.erase(timer.key().second);
        timer.mapped()();
        return true;
    }

    Nanos now_ = 1000 * kSecond;
    TimerId last_timer_ = 0;
    std::deque<Task> tasks_;
    std::map<std::pair<Nanos, TimerId>, Task> timers_;
    std::map<TimerId, Nanos> when_;
};

}  // namespace lumeofs

// SPDX-License-Identifier: Apache-2.0
// Lets the child of a fork(2) open its own connections.
//
// A child inherits every lock, but not the thread that holds it. So all work that may take a
// process-wide lock (the buffer pool, the log, the coders, OpenSSL) runs inside a NoFork, and a
// fork waits until no thread is inside one. If that takes too long, for example because a log
// function waits for the forking thread, the fork proceeds and its child cannot use the library.
// Thread-safe.
#pragma once

#include <utility>

#include "common/env/real_loop.h"

namespace lumeofs::sdk {

class NoFork {
public:
    NoFork();
    ~NoFork();
    NoFork(const NoFork&) = delete;
    NoFork& operator=(const NoFork&) = delete;
};

// Call it before the first connection.
void note_connect();
bool has_connected_ancestor();
// False: this process may have inherited a held lock. Takes no lock.
bool is_library_usable();

// Runs and destroys each task inside a NoFork.
class ForkSafeLoop final : public Loop {
public:
    explicit ForkSafeLoop(RealLoop* loop) : loop_(*loop) {}

    Nanos now() const override { return loop_.now(); }
    Nanos wall_now() const override { return loop_.wall_now(); }
    void post(Task task) override { loop_.post(guard(std::move(task))); }
    TimerId after(Nanos delay, Task task) override {
        return loop_.after(delay, guard(std::move(task)));
    }
    void cancel(TimerId timer) override { loop_.cancel(timer); }
    void at_end_of_batch(Task idle) override { loop_.at_end_of_batch(guard(std::move(idle))); }
    void offload(Task work, Task done) override;
    bool watch(int fd, Task ready) override;
    void unwatch(int fd) override { loop_.unwatch(fd); }
    const Timings* turns() const override { return loop_.turns(); }

private:
    static Task guard(Task task);

    RealLoop& loop_;
};

}  // namespace lumeofs::sdk

// SPDX-License-Identifier: Apache-2.0
// Runs blocking calls to one disk outside the loop: on threads in programs, on virtual time in the
// simulation. Jobs run concurrently, and the caller limits their number. A job must own its files
// and buffers. Destruction waits for the calls in progress and drops the rest.
// single-thread: the loop.
#pragma once

#include <functional>
#include <memory>

#include "common/env/loop.h"

namespace lumeofs {

class IoWorkers {
public:
    // Makes about one system call, and returns true if the job has more.
    using Step = std::function<bool()>;

    virtual ~IoWorkers() = default;
    // Repeats `step` until it returns false, then runs `done` as a task of the loop.
    virtual void run(Step step, Task done) = 0;
    // Blocks until every job has made its last step.
    virtual void wait() = 0;
};

std::unique_ptr<IoWorkers> make_io_threads(Loop& loop);

}  // namespace lumeofs

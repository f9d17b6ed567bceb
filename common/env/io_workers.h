// SPDX-License-Identifier: Apache-2.0
// Runs blocking calls to one disk outside the loop: on threads in programs, on virtual time in the
// simulation. Jobs run concurrently, and the caller limits their number. A job must own its files
// and buffers. Destruction waits for the calls in progress and drops the rest.
// single-thread: the loop.
#pragma once

#include <cstddef>
#include <cstdint>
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
    // Blocks until every job has made its last step. False: the limit has passed.
    virtual bool wait() = 0;
    // Runs one job, and blocks until it has made its last step. False: as above.
    virtual bool run_now(Step step) = 0;
    // From now on, a wait ends when no call has returned for `limit`, and destruction leaves hung
    // calls behind. These keep `lock`, so that nobody opens the disk while a write can still land.
    virtual void limit_waits(Nanos /*limit*/, const std::shared_ptr<void>& /*lock*/) {}
};

// Further jobs wait while `threads_max` are running.
std::unique_ptr<IoWorkers> make_io_threads(Loop& loop, size_t threads_max = SIZE_MAX);
// Without a loop: only for run_now(), which any thread may call.
std::unique_ptr<IoWorkers> make_blocking_io_threads();

}  // namespace lumeofs

// SPDX-License-Identifier: Apache-2.0
// TaskProfile: where one task has spent its time.
//
// A profiling signal samples the stack of a task once it has run for 10 ms, so that short tasks pay
// nothing for it. single-thread: the task's, and its signal handler.
#pragma once

#include <array>
#include <string>
#include <vector>

#include "common/env/loop.h"

namespace lumeofs::leader_scale {

struct TaskProfile {
    using Stack = std::array<void*, 96>;  // innermost first, and then null

    static void start_sampling();  // once, before any task
    static TaskProfile run(const Task& task);
    std::string text() const;  // indented lines

    Nanos processor = 0, elapsed = 0;
    // These are set only for a task that is long enough to be sampled.
    Nanos user = 0, system = 0;
    int64_t minor_faults = 0, major_faults = 0;
    std::vector<Stack> samples;
};

}  // namespace lumeofs::leader_scale

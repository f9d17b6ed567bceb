// SPDX-License-Identifier: Apache-2.0
// Questions about processes that may exit meanwhile. thread-safe.
//
// A reader of /proc/PID/status holds a reference to the process's memory. If the process exits or
// executes at that moment, the reader unmaps it, and waits for this mount to take its dirty pages.
// So the loop leaves the reading to another thread. A second reader no longer finds that memory.
#pragma once

#include <functional>

namespace lumeofs::fusefs {

// Runs `question` on another thread, and again if it blocks. Returns the first answer. A blocked
// attempt outlives this call, so capture by value.
bool probe_process(const std::function<bool()>& question);

}  // namespace lumeofs::fusefs

// SPDX-License-Identifier: Apache-2.0
// The identity of a calling thread, from /proc/PID/status. Call it on a side thread. Thread-safe.
#pragma once

#include <sys/types.h>

#include <cstdint>
#include <string>
#include <vector>

namespace lumeofs::fusefs {

struct ProcessFacts {
    pid_t pid = 0;  // of its process; 0 if the thread has ended or is hidden
    std::string command = {};
    uint32_t uid = UINT32_MAX, gid = UINT32_MAX;  // for file access
    std::vector<uint32_t> groups = {};
    pid_t parent = 0;
};

// `thread` comes from caller_id().
ProcessFacts process_facts(pid_t thread);

}  // namespace lumeofs::fusefs

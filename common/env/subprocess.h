// SPDX-License-Identifier: Apache-2.0
// Starts a program as a child process. The caller waits for it. Thread-safe.
#pragma once

#include <sys/types.h>

#include <map>
#include <string>
#include <vector>

#include "common/base/result.h"

namespace lumeofs {

struct Subprocess {
    std::vector<std::string> arguments;  // [0] is the program; without a slash, PATH is searched
    // Ours, by their numbers in the child. Beside these it inherits only the standard streams.
    std::map<int, int> descriptors = {};
    std::string directory = {};  // empty: ours
    bool is_detached = false;    // in a session of its own, with no signal blocked or ignored
};

Result<pid_t> start_subprocess(Subprocess child);

}  // namespace lumeofs

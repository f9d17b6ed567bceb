// SPDX-License-Identifier: Apache-2.0
// ProcessIdentity: names a process so that another one on its host can tell that it has exited.
// Thread-safe.
#pragma once

#include <cstdint>
#include <functional>

namespace lumeofs {

// A value that is unknown is 0.
struct ProcessIdentity {
    uint64_t machine = 0;  // a hash of the machine ID and the host name
    uint64_t boot = 0;     // a hash of the boot ID
    uint64_t pid_namespace = 0;
    uint32_t pid = 0;
    // True only if this namespace certainly has no process with that number.
    std::function<bool(uint32_t)> has_exited = {};
};

ProcessIdentity own_process_identity();

}  // namespace lumeofs

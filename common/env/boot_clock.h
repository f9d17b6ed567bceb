// SPDX-License-Identifier: Apache-2.0
// The clock of RealLoop::now(), for a process that has no loop. thread-safe.
#pragma once

#include <ctime>

#include "common/base/limits.h"

namespace lumeofs {

inline Nanos time_since_boot() {
    timespec now = {};
    clock_gettime(CLOCK_BOOTTIME, &now);
    return now.tv_sec * kSecond + now.tv_nsec;
}

}  // namespace lumeofs

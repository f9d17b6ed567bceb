// SPDX-License-Identifier: Apache-2.0
// The clock of fsbench and of the rig's hardware models.
#pragma once

#include <chrono>

namespace lumeofs {

inline double monotonic_seconds() {
    const auto time = std::chrono::steady_clock::now().time_since_epoch();
    return std::chrono::duration<double>(time).count();
}

}  // namespace lumeofs

// SPDX-License-Identifier: Apache-2.0
// How long a metadata cache keeps an entry that is not used.
// Pure.
#pragma once

#include "common/env/loop.h"

namespace lumeofs::client {

// Unused leases cost the leader memory and other mounts a recall. And if this host loses power, its
// cached files keep their space after they are removed.
inline constexpr Nanos kIdleTimeMin = 10 * kMinute;

// A pass over a large data set takes longer than that, and must not outlast its own entries.
constexpr Nanos extra_idle_time(size_t entries) {
    return static_cast<Nanos>(entries) * 10 * kMillisecond;
}

}  // namespace lumeofs::client

// SPDX-License-Identifier: Apache-2.0
// A step of `lumeofs warmup`: an ioctl on a file that is open for reading. The two sides may be of
// different releases. It fails with EOPNOTSUPP if the mount has no disk cache, and with EAGAIN if
// the file cannot be cached now. A fill fails with ENODEV if the cache is closed or stalled, and
// with ENOSPC while its disk is nearly full.
#pragma once

#include <sys/ioctl.h>

#include <cstdint>

namespace lumeofs {

struct WarmupMessage {
    static constexpr uint64_t kCheck = 0, kFill = 1, kEvict = 2;

    uint64_t action = kCheck;
    uint64_t offset = 0;
    uint64_t length = 0;  // in the reply, how much of it was dealt with; 0 at the end of the file
    // In the reply: the bytes of that part. Holes and inline data count as neither.
    uint64_t cached = 0;
    uint64_t missing = 0;
};
inline constexpr unsigned kWarmupCommand = _IOWR('L', 0xc2, WarmupMessage);

}  // namespace lumeofs

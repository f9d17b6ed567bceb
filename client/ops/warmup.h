// SPDX-License-Identifier: Apache-2.0
// The steps of `lumeofs warmup`. Unlike a read, a step passes no data to the kernel, and waits
// until the disk cache has stored it. single-thread: the loop.
#pragma once

#include "client/ops/reader.h"

namespace lumeofs::client {

enum class WarmupAction : uint8_t { check, fill, evict };

struct WarmupStep {
    uint64_t length = 0;  // the start of the range that it has dealt with; 0: the file ends before
    // Afterwards. Holes and inline data count as neither.
    uint64_t cached = 0;
    uint64_t missing = 0;
};

// Errc::opnotsupp: the mount has no disk cache. Errc::again: the file has no key (cache_key.h).
void warm_up(Reader& reader,
             const Caller& caller,
             const InodePtr& inode,
             WarmupAction action,
             DataRange range,
             const Done<WarmupStep>& done);

}  // namespace lumeofs::client

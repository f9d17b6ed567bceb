// SPDX-License-Identifier: Apache-2.0
// The mount options of a simulated client. They depend only on the seed and the process. Pure.
#pragma once

#include "client/base/types.h"
#include "common/base/prng.h"

namespace lumeofs::sim {

// One mount in four has dirsync, one in four sync_close, and one in two sole_writer.
inline client::Deferred mount_mode(uint64_t seed, uint64_t process) {
    const uint64_t bits = Prng(seed + process).next();
    return {.names = bits % 4 != 0, .close = bits / 4 % 4 != 0, .sole_writer = bits / 16 % 2 != 0};
}

}  // namespace lumeofs::sim

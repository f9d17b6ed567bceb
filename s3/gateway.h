// SPDX-License-Identifier: Apache-2.0
// Gateway: the state that all connections and background tasks share. thread-safe.
#pragma once

#include "common/env/loop.h"
#include "s3/options.h"
#include "s3/statistics.h"

namespace lumeofs::s3 {

struct Gateway {
    const Options& options;
    const Loop& clock;
    AccessKeys& keys;
    std::atomic<uint64_t> last_request_id;
    Statistics statistics = {};
    // Once this is set and no request is active, no request uses `keys` any more.
    std::atomic<bool> is_stopping = false;
};

}  // namespace lumeofs::s3

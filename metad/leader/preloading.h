// SPDX-License-Identifier: Apache-2.0
// Loads the rows that a request is about, so that its handler does not wait for the disk.
//
// Each function returns true if the rows are in memory. Otherwise it calls `then` when they are,
// unless the leadership has ended. The wait precedes all decisions about the request, so a row that
// is not loaded here costs only a blocking read.
// single-thread: the metad loop.
#pragma once

#include <functional>
#include <memory>

#include "metad/leader/core.h"

namespace lumeofs::metad {

constexpr size_t kItemsPerAttempt = 64;  // a miss repeats only these

// `touch` reads the rows of one of the items [from, count).
using TouchItem = std::function<void(size_t)>;
bool preload_items(
    LeaderCore& leader, size_t from, size_t count, const TouchItem& touch, const Task& then);

bool preload(LeaderCore& leader,
             const std::shared_ptr<const wire::NodeRequestT>& request,
             const Task& then);

}  // namespace lumeofs::metad

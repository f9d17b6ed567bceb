// SPDX-License-Identifier: Apache-2.0
// Shared by the routes that scan a whole tree. A request works in short steps for a limited time,
// and its `next` holds the whole position, so the leader needs nothing from earlier requests.
// single-thread: the metad loop.
#pragma once

#include "metad/admin/routes/tree_orders.h"

namespace lumeofs::metad {

std::string cursor_text(const std::vector<uint64_t>& numbers);
Result<std::vector<uint64_t>> cursor_in(const ApiRequest& request);  // empty without `after`
Status bad_cursor();

// Finds the directory `path`. With `flushes`, the mounts first commit their changes below it.
void with_scanned_directory(
    Office& at, const ApiRequest& request, bool flushes, const ApiDone& done, const Found& then);
// Calls `step` while it returns true and the request has time, then `answer` in the same task.
// A step returns nothing if it has passed `retry` to a StateMachine::try_read that failed.
using ScanStep = std::function<std::optional<bool>(const Task& retry)>;
void scan_in_steps(Leader& leader, ScanStep step, Task answer);

}  // namespace lumeofs::metad

// SPDX-License-Identifier: Apache-2.0
// Keeps the resident memory of a daemon near its current need instead of its largest burst.
#pragma once

#include "common/env/loop.h"

namespace lumeofs {

// Until the loop stops, periodically returns unused buffers and free heap pages to the system.
void release_idle_memory_periodically(Loop& loop);

}  // namespace lumeofs

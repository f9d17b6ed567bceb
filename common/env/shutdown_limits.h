// SPDX-License-Identifier: Apache-2.0
// How long a server waits for mounts while its host shuts down.
// Plain value; thread-compatible.
#pragma once

#include "common/base/limits.h"

namespace lumeofs {

struct ShutdownLimits {
    Nanos for_any_mount = 0;  // it starts again while the host of a mount is shutting down too
    Nanos total = 0;
};

}  // namespace lumeofs

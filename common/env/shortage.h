// SPDX-License-Identifier: Apache-2.0
// Errors that concern the process or its host, and say nothing about a disk. Pure.
#pragma once

#include "common/base/status.h"

namespace lumeofs {

// No file descriptor or no kernel memory was available. The call may be repeated. A sync never
// returns one of these, because a failed sync is final (I3).
inline bool is_shortage(Errc code) {
    return code == Errc::mfile || code == Errc::nfile || code == Errc::nomem;
}

}  // namespace lumeofs

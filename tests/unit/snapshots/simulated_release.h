// SPDX-License-Identifier: Apache-2.0
// The release that the simulated servers of unit_snapshots claim to be. single-thread.
#pragma once

#include "common/base/release.h"

namespace lumeofs {

inline Release& simulated_release() {
    static Release release{"simulated", kOldestFormat, kNewestFormat};
    return release;
}

}  // namespace lumeofs

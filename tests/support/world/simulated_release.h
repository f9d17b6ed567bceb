// SPDX-License-Identifier: Apache-2.0
// The release of all simulated programs, for a test program whose own_release() returns it.
#pragma once

#include "common/base/release.h"
#include "tests/support/world/cluster.h"

namespace lumeofs::sim {

inline Release current_release() { return {"simulated", kOldestFormat, kNewestFormat}; }

inline Release& simulated_release() {
    static Release release = current_release();
    return release;
}

// New clusters have that format, and apply writes their tables as its release did. The rest of the
// code is current, so use only operations that the format had.
struct OldRelease {
    explicit OldRelease(uint32_t format) { simulated_release() = {"old", format, format}; }
    ~OldRelease() { simulated_release() = current_release(); }
};

// Restarts the metads, and waits until a leader has answered.
inline void install_current_release(Cluster& cluster) {
    const size_t metads = cluster.shape().metads;
    for (size_t i = 0; i < metads; ++i) cluster.crash(cluster.metad(i), false);
    simulated_release() = current_release();
    for (size_t i = 0; i < metads; ++i) cluster.start(cluster.metad(i));
    cluster.order({"GET", "/cluster/status"});
}

}  // namespace lumeofs::sim

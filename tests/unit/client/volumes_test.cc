// SPDX-License-Identifier: Apache-2.0
// Many volumes in the simulated cluster. tests/sim/volumes.cc has them under faults.
#include <doctest/doctest.h>

#include "tests/support/world/cluster.h"

namespace lumeofs::sim {
namespace {

// Of 5 metads and 6 chunkds at rest.
uint64_t frames_per_second(size_t volumes) {
    Cluster cluster(1,
                    {.metads = 5, .chunkds = 6, .clients = 0, .alike = true, .volumes = volumes});
    cluster.world.run_until(cluster.world.now() + 15 * kSecond);
    REQUIRE(cluster.order({"GET", "/cluster/status"}).json["stable"].flag());
    const uint64_t before = cluster.network.frames();
    cluster.world.run_until(cluster.world.now() + 20 * kSecond);
    REQUIRE(cluster.violation() == "");
    return (cluster.network.frames() - before) / 20;
}

}  // namespace

TEST_CASE("messages grow with the metads, and not with the volumes") {
    const uint64_t none = frames_per_second(0), one = frames_per_second(1);
    const uint64_t ten = frames_per_second(10), fifty = frames_per_second(50);
    MESSAGE("frames a second with 0, 1, 10, 50 more volumes: " << none << " " << one << " " << ten
                                                               << " " << fifty);
    // Each pair of metads and each chunkd with each metad, there and back.
    const uint64_t pairs = 2 * (5 * 4 * kSecond / kRaftHeartbeat + 5 * 6);
    CHECK(fifty < none + pairs + pairs / 10);
}

}  // namespace lumeofs::sim

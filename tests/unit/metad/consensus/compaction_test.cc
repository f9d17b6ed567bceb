// SPDX-License-Identifier: Apache-2.0
// Compaction of the Raft log while commands are applied.
#include <doctest/doctest.h>

#include <string>
#include <utility>
#include <vector>

#include "tests/unit/metad/consensus/fake_cluster.h"

namespace lumeofs::consensus_test {

TEST_CASE("entries that are applied during a checkpoint stay in the log [12]") {
    FakeCluster cluster(1);
    cluster.start_all();
    REQUIRE(cluster.wait_for_leader() == 1);
    FakeState& state = *cluster.node(1).state;
    state.slow = true;
    REQUIRE(cluster.propose(1, "before").is_ok());
    cluster.loop.post([&] { cluster.driver(1).compact(true); });
    cluster.loop.run_ready();
    REQUIRE(state.held.size() == 1);
    const Result<LogIndex> durable = state.checkpoint_now();
    REQUIRE(durable.is_ok());
    REQUIRE(cluster.propose(1, "during").is_ok());
    cluster.loop.post([&] { std::exchange(state.held, {}).front()(durable); });
    cluster.loop.run_ready();
    CHECK(cluster.driver(1).status().first.value == durable->value + 1);

    cluster.power_cut(1, 1);
    REQUIRE(cluster.start(1).is_ok());
    REQUIRE(cluster.wait_for_leader() == 1);
    CHECK(cluster.node(1).state->log == std::vector<std::string>{"before", "during"});
}

}  // namespace lumeofs::consensus_test

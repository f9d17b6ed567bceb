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

TEST_CASE("the log is cut while a backlog is being applied") {
    constexpr size_t kBacklog = 3'000;  // several slices
    FakeCluster cluster(1);
    cluster.start_all();
    REQUIRE(cluster.wait_for_leader() == 1);
    REQUIRE(cluster.propose(1, "before").is_ok());
    FakeState& state = *cluster.node(1).state;
    const LogIndex checkpoint = state.applied();
    LogIndex first_at_last_batch;
    state.on_apply = [&] { first_at_last_batch = cluster.driver(1).status().first; };
    cluster.loop.post([&] {
        for (size_t i = 0; i < kBacklog; ++i)
            cluster.driver(1).propose(Bytes(1), [](const Result<Bytes>&) {});
        cluster.driver(1).compact(true);
    });
    cluster.loop.run_ready();
    REQUIRE(state.log.size() == kBacklog + 1);
    CHECK(first_at_last_batch.value == checkpoint.value + 1);

    cluster.power_cut(1, 1);
    REQUIRE(cluster.start(1).is_ok());
    REQUIRE(cluster.wait_for_leader() == 1);
    CHECK(cluster.node(1).state->log.size() == kBacklog + 1);
}

}  // namespace lumeofs::consensus_test

// SPDX-License-Identifier: Apache-2.0
// Metads that keep their disks and change their addresses.
#include <doctest/doctest.h>
#include <fmt/format.h>

#include <cstdlib>

#include "tests/unit/metad/consensus/fake_cluster.h"

namespace lumeofs::consensus {
namespace {

struct MovingCluster : consensus_test::FakeCluster {
    MovingCluster() : FakeCluster(3) {
        start_all();
        REQUIRE(propose(wait_for_leader(), "before").is_ok());
    }

    // It must be stopped. Only `told` get the address into their configurations.
    void move(uint64_t id, const std::string& to, const std::vector<uint64_t>& told) {
        node(id).options.address = to;
        for (const uint64_t other : told) node(other).options.peers[id - 1].address = to;
    }

    void check_settled() {
        loop.run_for(15 * kSecond);
        const uint64_t leading = wait_for_leader();
        REQUIRE(leading != 0);
        REQUIRE(propose(leading, "after").is_ok());
        loop.run_for(kSecond);
        for (uint64_t id = 1; id <= 3; ++id) {
            CHECK(node(id).state->log == std::vector<std::string>{"before", "after"});
            const auto members = driver(id).status().members;
            REQUIRE(members.size() == 3);
            for (const auto& member : members) {
                CHECK(member.address == node(member.node.value).options.address);
                CHECK_FALSE(member.learner);
            }
        }
    }
};

TEST_CASE("all metads change their addresses at once") {
    MovingCluster cluster;
    for (uint64_t id = 1; id <= 3; ++id) cluster.stop(id);
    SUBCASE("to new ones") {
        for (uint64_t id = 1; id <= 3; ++id)
            cluster.move(id, fmt::format("new{}:1", id), {1, 2, 3});
    }
    SUBCASE("to each other's") {
        for (uint64_t id = 1; id <= 3; ++id)
            cluster.move(id, MovingCluster::address(id % 3 + 1), {1, 2, 3});
    }
    SUBCASE("and each configuration lists only the earlier ones, as after `lumeofs join`") {
        cluster.move(1, "new1:1", {1, 2, 3});
        cluster.move(2, "new2:1", {2, 3});
        cluster.move(3, "new3:1", {3});
    }
    cluster.start_all();
    cluster.check_settled();
}

TEST_CASE("metads move in turn, and the configurations of the others stay outdated") {
    MovingCluster cluster;
    for (uint64_t id = 1; id <= 3; ++id) {
        cluster.stop(id);
        cluster.move(id, fmt::format("new{}:1", id), {id});
        REQUIRE(cluster.start(id).is_ok());
        cluster.loop.run_for(10 * kSecond);
    }
    for (uint64_t id = 1; id <= 3; ++id) cluster.stop(id);
    cluster.start_all();
    cluster.check_settled();
}

TEST_CASE("an address that the leader cannot reach is not recorded") {
    MovingCluster cluster;
    const uint64_t leading = cluster.wait_for_leader();
    const uint64_t id = consensus_test::other_than(leading);
    cluster.stop(id);
    cluster.move(id, "private:1", {id});
    cluster.node(id).listens_on = MovingCluster::address(id);
    REQUIRE(cluster.start(id).is_ok());
    cluster.loop.run_for(10 * kSecond);
    REQUIRE(cluster.propose(leading, "after").is_ok());
    cluster.loop.run_for(kSecond);
    CHECK(cluster.node(id).state->log.size() == 2);
    CHECK(cluster.driver(leading).status().members[id - 1].address == MovingCluster::address(id));
}

TEST_CASE("two metads move at once, and know only the address of the third") {
    MovingCluster cluster;
    for (uint64_t id = 1; id <= 3; ++id) cluster.stop(id);
    cluster.move(2, "new2:1", {2});
    cluster.move(3, "new3:1", {3});
    REQUIRE(cluster.start(1).is_ok());
    REQUIRE(cluster.start(2).is_ok());
    cluster.loop.run_for(10 * kSecond);
    // As the leader, metad 1 would record both addresses.
    if (cluster.wait_for_leader() == 1) REQUIRE(cluster.order(1, GroupOrder::transfer, 2).is_ok());
    REQUIRE(cluster.wait_for_leader() == 2);
    REQUIRE(cluster.start(3).is_ok());
    cluster.check_settled();
}

}  // namespace
}  // namespace lumeofs::consensus

// SPDX-License-Identifier: Apache-2.0
// Metads remember each other's disks, over restarts of all.
#include "metad/consensus/witness.h"

#include <doctest/doctest.h>

#include "tests/unit/metad/consensus/fake_cluster.h"

namespace lumeofs::consensus_test {

TEST_CASE("a disk is older if it lacks a life, a term or an entry that others remember") {
    using consensus::Witness;
    const Witness known{{1, 1}, {5, 7}, Term{3}, LogIndex{100}};
    const auto start = [](uint64_t life, uint64_t term, uint64_t entry) {
        return Witness{{1, 1}, {life, 9}, Term{term}, LogIndex{entry}};
    };
    CHECK(!went_back(start(6, 3, 100), known));
    CHECK(!went_back(start(7, 4, 120), known));
    CHECK(went_back(start(5, 3, 100), known));
    CHECK(went_back(start(6, 2, 100), known));
    CHECK(went_back(start(6, 3, 99), known));
    CHECK(!went_back(known, known));
    Witness other_disk = start(1, 0, 0);
    other_disk.disk = {2, 2};
    CHECK(!went_back(other_disk, known));
}

TEST_CASE("the memory is kept, and a damaged one is none") {
    sim::SimDisk disk;
    const consensus::Witnesses known{
        {NodeId{1}, {{1, 2}, {3, 4}, Term{5}, LogIndex{6}}},
        {NodeId{9}, {{7, 8}, {9, 10}, Term{11}, LogIndex{12}}},
    };
    CHECK(consensus::load_witnesses(disk, "/others").empty());
    REQUIRE(consensus::save_witnesses(disk, "/others", known).is_ok());
    CHECK(consensus::load_witnesses(disk, "/others") == known);
    Bytes bytes = *read_file(disk, "/others", 1000);
    bytes[20] ^= 1;
    REQUIRE(replace_file(disk, "/others", bytes).is_ok());
    CHECK(consensus::load_witnesses(disk, "/others").empty());
}

TEST_CASE("a disk that was put back while all metads were off is found out") {
    FakeCluster cluster(3);
    cluster.start_all();
    uint64_t leader = cluster.wait_for_leader();
    REQUIRE(leader != 0);
    REQUIRE(cluster.propose(leader, "x").is_ok());
    const uint64_t follower = leader % 3 + 1;
    uint64_t node = 0;
    SUBCASE("a follower's") { node = follower; }
    SUBCASE("the leader's") { node = leader; }
    cluster.loop.run_for(kSecond);
    const auto older = cluster.node(node).disk.image();  // in the middle of this life
    REQUIRE(cluster.propose(leader, "y").is_ok());
    cluster.loop.run_for(consensus::kRememberEvery + kSecond);
    for (uint64_t id : {1, 2, 3}) cluster.stop(id);
    cluster.node(node).disk.restore(*older);
    cluster.node(node).disk.kill_process();
    cluster.start_all();
    leader = cluster.wait_for_leader();
    REQUIRE(leader != 0);
    CHECK(leader != node);
    CHECK(cluster.driver(leader).status().members[node - 1].came_back_empty);
    cluster.loop.run_for(kSecond);
    for (uint64_t id : {1, 2, 3}) {
        if (id == node) continue;
        CHECK(cluster.node(id).failures.empty());
        CHECK(cluster.node(id).state->log == std::vector<std::string>{"x", "y"});
    }
}

TEST_CASE("who led before remembers what the new leader has never heard of") {
    FakeCluster cluster(3);
    cluster.start_all();
    const uint64_t leader = cluster.wait_for_leader();
    REQUIRE(cluster.propose(leader, "x").is_ok());
    const uint64_t node = leader % 3 + 1;
    const uint64_t next = node % 3 + 1;
    cluster.loop.run_for(kSecond);
    const auto older = cluster.node(node).disk.image();
    REQUIRE(cluster.propose(leader, "y").is_ok());
    cluster.loop.run_for(kSecond);
    cluster.stop(node);
    REQUIRE(cluster.driver(leader).transfer_leadership(NodeId{next}).is_ok());
    cluster.loop.run_for(kSecond);
    REQUIRE(cluster.driver(next).is_ready_leader());
    cluster.put_back(node, older);
    cluster.loop.run_for(kSecond);
    CHECK(cluster.driver(next).status().members[node - 1].came_back_empty);
}

TEST_CASE("who only follows remembers how far the others have got") {
    FakeCluster cluster(3);
    cluster.start_all();
    const uint64_t leader = cluster.wait_for_leader();
    const uint64_t node = other_than(leader), third = other_than(leader, node);
    REQUIRE(cluster.propose(leader, "x").is_ok());
    cluster.loop.run_for(kSecond);
    const auto older = cluster.node(node).disk.image();
    for (int i = 0; i < 60; ++i) {
        REQUIRE(cluster.propose(leader, "y").is_ok());
        cluster.loop.run_for(kSecond);
    }
    // The next changes are on two disks: the leader's, and one that is put back.
    cluster.stop(third);
    REQUIRE(cluster.propose(leader, "z").is_ok());
    cluster.stop(node);
    cluster.stop(leader);
    REQUIRE(cluster.start(third).is_ok());
    cluster.put_back(node, older);
    CHECK(cluster.wait_for_leader(20 * kSecond) == 0);
    REQUIRE(cluster.start(leader).is_ok());
    REQUIRE(cluster.wait_for_leader() == leader);
    CHECK(cluster.node(leader).state->log.back() == "z");
    CHECK(cluster.node(leader).failures.empty());
}

// One message to `node` with another number at this place. False: it is not so long.
bool forge_one(FakeCluster& cluster, uint64_t node, size_t place) {
    bool came = false, done = false;
    cluster.node(node).tamper = [&](RpcPush* push) {
        const auto batch = consensus::decode_batch(push->body, push->payload.view());
        if (came || !batch.is_ok() || batch->messages.empty()) return;
        came = true;
        done = place + 8 <= push->body.size();
        if (done) put_le<uint64_t>(push->body.data() + place, uint64_t{1} << 40);
    };
    cluster.loop.run_for(kSecond);
    cluster.node(node).tamper = nullptr;
    REQUIRE(came);
    return done;
}

TEST_CASE("no single message makes a metad throw its vote away, nor that of another") {
    bool more = true;
    for (size_t place = 0; more; place += 4) {
        CAPTURE(place);
        FakeCluster cluster(3, place + 1);
        cluster.start_all();
        uint64_t leader = cluster.wait_for_leader();
        REQUIRE(cluster.propose(leader, "x").is_ok());
        cluster.loop.run_for(kSecond);
        more = forge_one(cluster, leader, place);
        more = forge_one(cluster, other_than(leader), place) || more;
        cluster.loop.run_for(5 * kSecond);
        for (int restarts = 0; restarts < 2; ++restarts) {
            leader = cluster.wait_for_leader();
            REQUIRE(leader != 0);
            CHECK(cluster.propose(leader, "y").is_ok());
            cluster.loop.run_for(kSecond);
            for (const auto& member : cluster.driver(leader).status().members) {
                CHECK_FALSE(member.came_back_empty);
            }
            for (uint64_t id : {1, 2, 3}) cluster.stop(id);
            cluster.start_all();
        }
    }
}

}  // namespace lumeofs::consensus_test

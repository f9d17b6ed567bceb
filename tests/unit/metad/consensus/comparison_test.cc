// SPDX-License-Identifier: Apache-2.0
// States that differ are found and mended (comparison.h): real drivers, a state that is a list of
// commands.
#include <doctest/doctest.h>

#include <string>

#include "tests/unit/metad/consensus/fake_cluster.h"

namespace lumeofs::consensus_test {
namespace {

constexpr int kCommands = 9;  // five comparisons

struct Compared3 : FakeCluster {
    Compared3() : FakeCluster(3) {
        start_all();
        leader = wait_for_leader();
        REQUIRE(leader != 0);
        for (int i = 0; i < kCommands; ++i) {
            REQUIRE(propose(leader, "command " + std::to_string(i)).is_ok());
        }
        loop.run_for(kSecond);
    }
    // Until all that is there was compared, and everybody knows.
    void run_round() { loop.run_for(15 * kSecond); }
    uint64_t follower() const { return leader % 3 + 1; }
    uint64_t third() const { return follower() % 3 + 1; }
    bool equal() {
        return node(1).state->log == node(2).state->log && node(2).state->log == node(3).state->log;
    }
    // Behind the back of everybody.
    void spoil(uint64_t id) { node(id).state->log[6] = "never said"; }
    void restart(uint64_t id) {
        stop(id);
        REQUIRE(start(id).is_ok());
        loop.run_for(5 * kSecond);
    }
    uint64_t leader = 0;
};

}  // namespace

TEST_CASE("judgement: a majority of all voters, of those that speak of the same entry") {
    const consensus::Finding a{LogIndex{7}, 1}, b{LogIndex{7}, 2}, old{LogIndex{6}, 1};
    using Findings = std::map<NodeId, consensus::Finding>;
    const auto ask = [](const Findings& findings) {
        return consensus::judge(LogIndex{7}, findings, 3);
    };
    CHECK(ask({{NodeId{1}, a}, {NodeId{2}, b}, {NodeId{3}, a}}).right == a);
    CHECK(ask({{NodeId{1}, a}, {NodeId{2}, a}}).right == a);
    CHECK(ask({{NodeId{1}, a}, {NodeId{2}, b}}).doubt);
    CHECK(!ask({{NodeId{1}, a}, {NodeId{2}, b}}).right);
    CHECK(!ask({{NodeId{1}, a}, {NodeId{2}, old}}).right);
    CHECK(!ask({{NodeId{1}, a}, {NodeId{2}, old}}).doubt);
}

TEST_CASE("a follower whose state differs gives it up and gets another one") {
    Compared3 box;
    bool cut = false;
    SUBCASE("from its log") {}
    SUBCASE("from the leader") { cut = true; }
    if (cut) {
        for (uint64_t id : {1, 2, 3}) static_cast<void>(box.driver(id).compact(true));
        box.loop.run_for(100 * kMillisecond);
        REQUIRE(box.driver(box.follower()).status().first > LogIndex{1});
    }
    box.spoil(box.follower());
    box.run_round();
    REQUIRE(box.node(box.follower()).failures.size() == 1);
    CHECK(box.node(box.follower()).failures[0].code() == Errc::conflict);
    CHECK(box.node(box.third()).failures.empty());
    CHECK(box.driver(box.leader).is_ready_leader());
    CHECK(box.driver(box.leader).status().trouble.find("differs") != std::string::npos);
    box.restart(box.follower());
    CHECK(box.equal());
    box.run_round();
    box.run_round();
    CHECK(box.driver(box.follower()).failure().is_ok());
    CHECK(box.driver(box.leader).status().trouble.empty());
}

TEST_CASE("a leader whose state differs serves nobody, hands over and gets another one") {
    Compared3 box;
    box.spoil(box.leader);
    Nanos without = 0;
    for (int i = 0; i < 1'500; ++i) {
        box.loop.run_for(10 * kMillisecond);
        const bool led = box.driver(1).is_ready_leader() || box.driver(2).is_ready_leader() ||
                         box.driver(3).is_ready_leader();
        if (!led) without += 10 * kMillisecond;
    }
    CHECK(without < 200 * kMillisecond);
    REQUIRE(box.node(box.leader).failures.size() == 1);
    const uint64_t next = box.wait_for_leader();
    REQUIRE(next != box.leader);
    box.restart(box.leader);
    CHECK(box.equal());
    CHECK(box.driver(next).is_ready_leader());
}

TEST_CASE("two states that differ while the third is away: both go on, and the third decides") {
    Compared3 box;
    box.stop(box.third());
    box.spoil(box.leader);
    box.run_round();
    CHECK(box.driver(box.leader).is_ready_leader());
    CHECK(box.driver(box.leader).status().trouble == consensus::kStatesInDoubt);
    REQUIRE(box.propose(box.leader, "goes on").is_ok());
    REQUIRE(box.start(box.third()).is_ok());
    box.run_round();
    box.run_round();
    CHECK(box.node(box.leader).failures.size() == 1);
    CHECK(box.node(box.follower()).failures.empty());
    box.restart(box.leader);
    CHECK(box.equal());
}

TEST_CASE("a long round does not pause between its steps, and misses no voter") {
    Compared3 box;
    for (int i = 0; i < 240; ++i) REQUIRE(box.propose(box.leader, "more").is_ok());
    box.node(box.third()).state->log.at(230) = "never said";
    box.loop.run_for(kMinute);
    CHECK(box.node(box.third()).failures.size() == 1);
}

// In a rolling upgrade: the digests differ, the states do not.
TEST_CASE("metads that read their states in different ways do not compare them") {
    Compared3 box;
    uint64_t newer = 0;
    SUBCASE("a follower is the first new one") { newer = box.follower(); }
    SUBCASE("the leader is") { newer = box.leader; }
    box.node(newer).state->revision = 2;
    box.run_round();
    for (uint64_t id : {1, 2, 3}) CHECK(box.node(id).failures.empty());
    CHECK(box.driver(box.leader).is_ready_leader());
    CHECK(box.driver(box.leader).status().trouble.empty());
    for (uint64_t id : {1, 2, 3}) box.node(id).state->revision = 2;
    box.spoil(box.follower());
    box.loop.run_for(consensus::kCompareRoundEvery + 20 * kSecond);
    CHECK(box.node(box.follower()).failures.size() == 1);
}

TEST_CASE("a new leader goes on where the last one was, and a round ends in silence") {
    Compared3 box;
    box.loop.run_for(4 * kSecond);
    REQUIRE(box.driver(box.leader).transfer_leadership(NodeId{box.follower()}).is_ok());
    box.run_round();
    const LogIndex last = box.driver(1).status().last;
    CHECK(last.value < kCommands + 16);
    box.loop.run_for(3000 * kSecond);
    CHECK(box.driver(1).status().last == last);
    box.loop.run_for(1000 * kSecond);
    CHECK(box.driver(1).status().last > last);
    CHECK(box.equal());
}

}  // namespace lumeofs::consensus_test

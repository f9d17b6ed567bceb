// SPDX-License-Identifier: Apache-2.0
// How a cluster begins, metads that lose their disks, and how they are taken in again.
#include <doctest/doctest.h>

#include <algorithm>

#include "common/base/log.h"
#include "tests/unit/metad/consensus/fake_cluster.h"

namespace lumeofs::consensus {
namespace {

using consensus_test::FakeCluster;
using consensus_test::other_than;

bool all_vote(const ConsensusStatus& status) {
    return std::none_of(
        status.members.begin(), status.members.end(), [](const auto& m) { return m.learner; });
}

bool says(const RaftDriver& driver, std::string_view what) {
    return driver.status().trouble.find(what) != std::string::npos;
}

TEST_CASE("an emptied metad does not vote: what the third one has is not lost") {
    FakeCluster cluster(3);
    cluster.start_all();
    const uint64_t c = cluster.wait_for_leader();
    const uint64_t a = other_than(c), b = other_than(c, a);
    cluster.stop(a);
    for (int i = 0; i < 20; ++i) REQUIRE(cluster.propose(c, "synced").is_ok());
    cluster.wipe(b);
    cluster.stop(c);
    REQUIRE(cluster.start(a).is_ok());
    REQUIRE(cluster.start(b).is_ok());
    CHECK(cluster.wait_for_leader(20 * kSecond) == 0);
    CHECK(says(cluster.driver(b), fmt::format("lumeofs raft readmit {}", b)));

    REQUIRE(cluster.start(c).is_ok());
    REQUIRE(cluster.wait_for_leader() == c);
    CHECK(cluster.node(c).state->log.size() == 20);
    const auto members = cluster.driver(c).status().members;
    CHECK(members[b - 1].came_back_empty);
    CHECK_FALSE(members[a - 1].came_back_empty);

    // Taken in again it counts, and asking twice is harmless.
    REQUIRE(cluster.readmit(c, b).is_ok());
    REQUIRE(cluster.readmit(c, b).is_ok());
    CHECK(all_vote(cluster.driver(c).status()));
    CHECK(cluster.node(b).state->log.size() == 20);
    cluster.stop(a);
    CHECK(cluster.propose(c, "more").is_ok());
    cluster.stop(c);
    REQUIRE(cluster.start(a).is_ok());
    CHECK(cluster.wait_for_leader() == b);
    CHECK(cluster.node(b).state->log.size() == 21);
}

TEST_CASE("a leader that is deposed during a readmission sends the caller to the next one") {
    FakeCluster cluster(3);
    cluster.start_all();
    const uint64_t leader = cluster.wait_for_leader();
    const uint64_t node = other_than(leader), third = other_than(leader, node);
    REQUIRE(cluster.propose(leader, "x").is_ok());
    cluster.wipe(node);
    REQUIRE(cluster.start(node).is_ok());
    cluster.loop.run_for(3 * kSecond);
    cluster.stop(third);
    CHECK(cluster.readmit(leader, node).code() == Errc::not_leader);
}

TEST_CASE("two emptied metads do not begin a new cluster") {
    FakeCluster cluster(3);
    cluster.start_all();
    REQUIRE(cluster.propose(cluster.wait_for_leader(), "x").is_ok());
    cluster.loop.run_for(kSecond);
    cluster.stop(3);
    cluster.wipe(1);
    cluster.wipe(2);
    REQUIRE(cluster.start(1).is_ok());
    REQUIRE(cluster.start(2).is_ok());
    CHECK(cluster.wait_for_leader(20 * kSecond) == 0);
    CHECK(says(cluster.driver(1), "unreachable: metad 3"));
    REQUIRE(cluster.start(3).is_ok());
    CHECK(cluster.wait_for_leader(20 * kSecond) == 0);
    CHECK(says(cluster.driver(1), "lumeofs raft readmit 1"));

    // By command the cluster goes on from the disk that is left.
    CHECK(says(cluster.driver(3), "lumeofs raft recover 3"));
    const auto recover = [&](uint64_t asked, uint64_t id) {
        auto answer = std::make_shared<Result<std::string>>(Errc::timeout);
        cluster.loop.post([&, answer] {
            cluster.driver(asked).order(
                {GroupOrder::recover, NodeId{id}},
                [answer](Result<std::string> r) { *answer = std::move(r); });
        });
        cluster.loop.run_for(2 * kSecond);
        return answer->code();
    };
    CHECK(recover(1, 3) == Errc::not_leader);
    CHECK(recover(1, 1) == Errc::conflict);
    CHECK(recover(3, 3) == Errc::ok);
    REQUIRE(cluster.wait_for_leader() == 3);
    CHECK(recover(3, 3) == Errc::conflict);
    CHECK(all_vote(cluster.driver(3).status()));
    REQUIRE(cluster.propose(3, "y").is_ok());
    cluster.stop(3);
    const uint64_t next = cluster.wait_for_leader();
    REQUIRE(next != 0);
    CHECK(cluster.node(next).state->log == std::vector<std::string>{"x", "y"});
}

TEST_CASE("the disk that was given up has no vote when it turns up again") {
    FakeCluster cluster(3);
    cluster.start_all();
    const uint64_t leader = cluster.wait_for_leader();
    const uint64_t node = other_than(leader), third = other_than(leader, node);
    REQUIRE(cluster.propose(leader, "x").is_ok());
    cluster.loop.run_for(kSecond);
    cluster.stop(node);
    const auto old = cluster.node(node).disk.image();
    cluster.wipe(node);
    REQUIRE(cluster.start(node).is_ok());
    cluster.loop.run_for(kSecond);
    REQUIRE(cluster.readmit(leader, node).is_ok());
    REQUIRE(cluster.propose(leader, "y").is_ok());
    cluster.stop(node);
    cluster.stop(leader);
    cluster.node(node).disk.restore(*old);
    REQUIRE(cluster.start(node).is_ok());
    CHECK(cluster.wait_for_leader(20 * kSecond) == 0);  // with `third`, which may lack y
    REQUIRE(cluster.start(leader).is_ok());
    const uint64_t next = cluster.wait_for_leader();
    REQUIRE(next != 0);
    CHECK(next != node);
    CHECK(cluster.node(next).state->log == std::vector<std::string>{"x", "y"});
    // Nothing speaks against taking it in for good.
    REQUIRE(cluster.readmit(next, node).is_ok());
    CHECK(all_vote(cluster.driver(next).status()));
    CHECK(cluster.node(node).state->log == std::vector<std::string>{"x", "y"});
    CHECK(cluster.node(third).state->log == std::vector<std::string>{"x", "y"});
}

TEST_CASE("a disk that is put back to an older state is found out and has no vote") {
    FakeCluster cluster(3);
    cluster.start_all();
    const uint64_t leader = cluster.wait_for_leader();
    const uint64_t node = other_than(leader);
    REQUIRE(cluster.propose(leader, "x").is_ok());
    cluster.loop.run_for(kSecond);
    cluster.stop(node);
    const auto older = cluster.node(node).disk.image();
    REQUIRE(cluster.start(node).is_ok());
    REQUIRE(cluster.propose(leader, "y").is_ok());
    cluster.loop.run_for(kSecond);
    CHECK(cluster.node(node).failures.empty());  // a new start is not a step back

    cluster.stop(node);
    cluster.node(node).disk.restore(*older);
    REQUIRE(cluster.start(node).is_ok());
    cluster.loop.run_for(kSecond / 2);
    CHECK(says(cluster.driver(node), fmt::format("lumeofs raft readmit {}", node)));
    CHECK(cluster.node(node).failures.empty());
    CHECK(cluster.driver(leader).status().members[node - 1].came_back_empty);
    REQUIRE(cluster.readmit(leader, node).is_ok());
    CHECK(all_vote(cluster.driver(leader).status()));
    CHECK(cluster.node(node).state->log == std::vector<std::string>{"x", "y"});
}

// A metad that remembers the first life under a name would take the second for a disk put back.
TEST_CASE("a disk that was replaced and comes back is another one, so nobody is wrong about it") {
    FakeCluster cluster(3);
    cluster.start_all();
    const uint64_t leader = cluster.wait_for_leader();
    const uint64_t a = other_than(leader), b = other_than(leader, a);
    REQUIRE(cluster.propose(leader, "x").is_ok());
    const auto start_anew = [&](uint64_t node, const sim::SimDisk::Image* disk) {
        cluster.stop(node);
        const auto before = cluster.node(node).disk.image();
        if (disk != nullptr) cluster.node(node).disk.restore(*disk);
        REQUIRE(cluster.start(node).is_ok());
        cluster.loop.run_for(kSecond);
        return before;
    };
    const auto older_b = start_anew(b, nullptr);
    const auto older_a = start_anew(a, nullptr);  // remembers b as it is now
    const auto empty = sim::SimDisk().image();
    const std::string name = cluster.driver(leader).status().members[b - 1].disk;
    start_anew(b, empty.get());
    REQUIRE(cluster.readmit(leader, b).is_ok());
    start_anew(b, older_b.get());
    REQUIRE(cluster.readmit(leader, b).is_ok());
    CHECK(all_vote(cluster.driver(leader).status()));
    CHECK(cluster.driver(leader).status().members[b - 1].disk != name);

    // All is well, and the next disk is put back: two of three are as good as ever.
    start_anew(a, older_a.get());
    cluster.loop.run_for(5 * kSecond);
    CHECK(cluster.driver(b).failure().is_ok());
    CHECK(cluster.wait_for_leader(kSecond) != 0);
    CHECK(cluster.propose(leader, "y").is_ok());
    REQUIRE(cluster.readmit(leader, a).is_ok());
    CHECK(all_vote(cluster.driver(leader).status()));
    CHECK(cluster.node(a).state->log == std::vector<std::string>{"x", "y"});
    for (uint64_t node : {a, b}) CHECK(cluster.node(node).failures.empty());
}

TEST_CASE("a metad that is not there, or has its disk, is not taken in") {
    FakeCluster cluster(3);
    cluster.start_all();
    const uint64_t leader = cluster.wait_for_leader();
    const uint64_t node = other_than(leader);
    CHECK(cluster.readmit(node, leader).code() == Errc::not_leader);
    CHECK(cluster.readmit(leader, 9).code() == Errc::conflict);
    REQUIRE(cluster.readmit(leader, node).is_ok());
    CHECK(all_vote(cluster.driver(leader).status()));
    cluster.wipe(node);
    const auto early = cluster.readmit(leader, node);
    CHECK(early.code() == Errc::conflict);
    CHECK(early.status().text().find("with an empty data_dir") != std::string_view::npos);
    // The command may come a little before the disk.
    auto answer = std::make_shared<Result<std::string>>(Errc::timeout);
    cluster.loop.post([&, answer] {
        cluster.driver(leader).order(
            {GroupOrder::take_in, NodeId{node}},
            [answer](Result<std::string> said) { *answer = std::move(said); });
    });
    cluster.loop.run_for(kSecond);
    REQUIRE(cluster.start(node).is_ok());
    cluster.loop.run_for(2 * kSecond);
    CHECK(answer->is_ok());
    CHECK(all_vote(cluster.driver(leader).status()));
}

TEST_CASE("a cluster begins when all are there, quickly, and only once") {
    FakeCluster cluster(3);
    REQUIRE(cluster.start(1).is_ok());
    REQUIRE(cluster.start(3).is_ok());
    CHECK(cluster.wait_for_leader(20 * kSecond) == 0);
    CHECK(says(cluster.driver(1), "unreachable: metad 2"));
    REQUIRE(cluster.start(2).is_ok());
    CHECK(cluster.wait_for_leader(kSecond / 2) == 1);
    CHECK(all_vote(cluster.driver(1).status()));
    for (uint64_t id = 2; id <= 3; ++id) {
        CHECK(cluster.driver(id).cluster() == cluster.driver(1).cluster());
    }
}

// A cluster of one metad, whose configuration then names three.
struct Grown : FakeCluster {
    Grown() : FakeCluster(3) {
        const std::vector<raft::Member> peers = node(1).options.peers;
        node(1).options.peers = {peers[0]};
        REQUIRE(start(1).is_ok());
        REQUIRE(wait_for_leader() == 1);
        REQUIRE(propose(1, "x").is_ok());
        stop(1);
        node(1).options.peers = peers;
        start_all();
        REQUIRE(wait_for_leader() == 1);
        loop.run_for(kSecond);
    }
};

TEST_CASE("whoever has heard of a cluster founds no other one, and lets nobody") {
    Grown cluster;
    const std::string id = cluster.driver(1).cluster().to_string();
    cluster.stop(1);
    const auto good = cluster.node(1).disk.image();
    cluster.wipe(1);
    for (uint64_t node : {2, 3}) cluster.power_cut(node, node);
    cluster.start_all();
    CHECK(cluster.wait_for_leader(20 * kSecond) == 0);
    for (uint64_t node : {1, 2, 3}) {
        CHECK(says(cluster.driver(node), id));
        CHECK(says(cluster.driver(node), "empty the data_dir of metad 2, metad 3"));
    }
    SUBCASE("its disk is put back") {
        cluster.stop(1);
        cluster.node(1).disk.restore(*good);
        REQUIRE(cluster.start(1).is_ok());
        REQUIRE(cluster.wait_for_leader() == 1);
        CHECK(cluster.node(1).state->log == std::vector<std::string>{"x"});
    }
    SUBCASE("people give it up, one metad after another") {
        cluster.wipe(2);
        REQUIRE(cluster.start(2).is_ok());
        CHECK(cluster.wait_for_leader(5 * kSecond) == 0);
        cluster.wipe(3);
        REQUIRE(cluster.start(3).is_ok());
        CHECK(cluster.wait_for_leader() == 1);
        CHECK(cluster.driver(3).cluster().to_string() != id);
    }
}

TEST_CASE("a cluster of one metad says who of its configuration has no vote, until all have") {
    Grown cluster;
    CHECK(says(cluster.driver(1), "only 1 of the 3 configured metads votes"));
    CHECK(says(cluster.driver(1), "lumeofs raft readmit 2, then 3"));
    REQUIRE(cluster.readmit(1, 2).is_ok());
    CHECK(says(cluster.driver(1), "only 2 of the 3 configured metads vote. Run:"));
    CHECK(says(cluster.driver(1), "lumeofs raft readmit 3"));
    REQUIRE(cluster.readmit(1, 3).is_ok());
    CHECK(cluster.driver(1).status().trouble.empty());
    CHECK(all_vote(cluster.driver(1).status()));
    cluster.wipe(1);
    const uint64_t next = cluster.wait_for_leader();
    REQUIRE(next != 0);
    CHECK(cluster.node(next).state->log == std::vector<std::string>{"x"});
}

TEST_CASE("connections that a partition left dead are made anew") {
    FakeCluster cluster(3);
    cluster.start_all();
    REQUIRE(cluster.wait_for_leader() != 0);
    for (int i = 0; i < 3; ++i) {
        cluster.freeze_links();
        cluster.loop.run_for(4 * kSecond);
        const uint64_t leader = cluster.wait_for_leader(kSecond);
        REQUIRE(leader != 0);
        CHECK(cluster.propose(leader, "x").is_ok());
        // One that is heard and hears nobody.
        cluster.freeze_links(leader);
        cluster.loop.run_for(6 * kSecond);
        const uint64_t next = cluster.wait_for_leader(kSecond);
        REQUIRE(next != 0);
        CHECK(cluster.propose(next, "y").is_ok());
        cluster.loop.run_for(kSecond);
        CHECK(cluster.node(leader).state->log == cluster.node(next).state->log);
    }
}

TEST_CASE("different lists of peers found nothing") {
    FakeCluster cluster(3);
    cluster.node(2).options.peers.push_back({NodeId{4}, raft::MemberRole::voter, "metad4:9100"});
    cluster.start_all();
    CHECK(cluster.wait_for_leader(5 * kSecond) == 0);
    CHECK(says(cluster.driver(1), "metad 2 has a different list of peers"));
}

// Power goes, or the whole disk, at each operation of the founding on each node.
TEST_CASE("a founding that is cut short anywhere ends in one cluster") {
    for (uint64_t victim = 1; victim <= 3; ++victim) {
        uint64_t operations = 1;
        for (uint64_t at = 0; at <= operations; ++at) {
            CAPTURE(victim);
            CAPTURE(at);
            FakeCluster cluster(3, at + 1);
            auto& disk = cluster.node(victim).disk;
            if (at > 0) disk.fail_power_after(at);
            for (uint64_t id = 1; id <= 3; ++id) {
                const Status status = cluster.start(id);
                REQUIRE((status.is_ok() || id == victim));
            }
            cluster.loop.run_for(2 * kSecond);
            if (at == 0) {
                operations = disk.changes();
            } else {
                cluster.power_cut(victim, at);
                const Status status = cluster.start(victim);
                if (!status.is_ok()) FAIL(status.to_string());
            }
            const uint64_t leader = cluster.wait_for_leader();
            REQUIRE(leader != 0);
            CHECK(all_vote(cluster.driver(leader).status()));
            CHECK(cluster.propose(leader, "x").is_ok());
        }
    }
}

TEST_CASE("a peer that is emptied while the cluster is founded is taken with its new disk") {
    FakeCluster cluster(3);
    cluster.start_all();
    // The founder has its entry and the others answer no more.
    while (cluster.driver(1).status().members.empty()) cluster.loop.run_for(kMillisecond);
    cluster.wipe(3);
    cluster.loop.run_for(5 * kSecond);
    CHECK(cluster.wait_for_leader(kSecond) == 0);
    CHECK(says(cluster.driver(1), "when metad 3 has joined"));
    REQUIRE(cluster.start(3).is_ok());
    const uint64_t leader = cluster.wait_for_leader();
    REQUIRE(leader != 0);
    CHECK(all_vote(cluster.driver(leader).status()));
}

TEST_CASE("a new node joins with an empty log and becomes a voter; one is removed") {
    FakeCluster cluster(3);
    cluster.start_all();
    const uint64_t leader = cluster.wait_for_leader();
    REQUIRE(cluster.propose(leader, "x").is_ok());
    cluster.loop.post([&] { cluster.driver(leader).compact(true); });
    std::vector<raft::Member> peers = cluster.node(1).options.peers;
    peers.push_back({NodeId{4}, raft::MemberRole::voter, FakeCluster::address(4)});
    cluster.add(4, peers);
    REQUIRE(cluster.start(4).is_ok());
    cluster.loop.run_for(kSecond);
    REQUIRE(cluster.readmit(leader, 4).is_ok());
    CHECK(cluster.node(4).state->log == std::vector<std::string>{"x"});
    CHECK(cluster.driver(4).status().role == RaftRole::follower);
    CHECK(cluster.driver(4).cluster() == cluster.driver(leader).cluster());
    const uint64_t removed = other_than(leader);
    auto result = std::make_shared<Status>(Errc::timeout);
    cluster.loop.post([&, result] {
        cluster.driver(leader).change_membership(
            {raft::MembershipProposed::Kind::remove, {NodeId{removed}, {}, ""}},
            [result](const Status& status) { *result = status; });
    });
    cluster.loop.run_for(kSecond);
    CHECK(result->is_ok());
    cluster.stop(removed);
    cluster.stop(other_than(leader, removed));
    CHECK(cluster.propose(leader, "y").is_ok());  // leader and 4 of {leader, other, 4}
    cluster.loop.run_for(kSecond);
    CHECK(cluster.node(4).state->log == std::vector<std::string>{"x", "y"});
    REQUIRE(cluster.start(removed).is_ok());  // with its disk: it is taken in as who comes new
    cluster.loop.run_for(2 * kSecond);
    REQUIRE(cluster.readmit(leader, removed).is_ok());
    CHECK(cluster.node(removed).state->log == std::vector<std::string>{"x", "y"});
}

// The leader.
static uint64_t add_fourth_as_learner(FakeCluster& cluster) {
    cluster.start_all();
    const uint64_t leader = cluster.wait_for_leader();
    std::vector<raft::Member> peers = cluster.node(1).options.peers;
    peers.push_back({NodeId{4}, raft::MemberRole::voter, FakeCluster::address(4)});
    cluster.add(4, peers);
    REQUIRE(cluster.start(4).is_ok());
    REQUIRE(cluster.order(leader, GroupOrder::add_standby, 4).is_ok());
    REQUIRE(cluster.propose(leader, "x").is_ok());
    cluster.loop.run_for(10 * kSecond);
    return leader;
}

TEST_CASE("a learner gets everything, and a vote only by order") {
    FakeCluster cluster(3);
    const uint64_t leader = add_fourth_as_learner(cluster);
    CHECK(cluster.node(4).state->log == std::vector<std::string>{"x"});
    CHECK(cluster.driver(4).status().role == RaftRole::learner);
    CHECK(cluster.order(leader, GroupOrder::transfer, 4).code() == Errc::conflict);
    REQUIRE(cluster.order(leader, GroupOrder::promote, 4).is_ok());
    REQUIRE(cluster.order(leader, GroupOrder::transfer, 4).is_ok());
    CHECK(cluster.wait_for_leader() == 4);
}

TEST_CASE("a learner's disk is gone on from, and is kept when a voter's is") {
    for (const uint64_t left : {4u, 3u}) {
        FakeCluster cluster(3);
        add_fourth_as_learner(cluster);

        for (uint64_t id = 1; id < left; ++id) {
            cluster.wipe(id);
            cluster.node(id).options.peers = cluster.node(4).options.peers;
            REQUIRE(cluster.start(id).is_ok());
        }
        cluster.loop.run_for(5 * kSecond);
        CHECK(says(cluster.driver(left), "lumeofs raft recover"));
        const auto said = cluster.order(left, GroupOrder::recover, left);
        REQUIRE_MESSAGE(said.is_ok(), said.status().text());
        REQUIRE(cluster.propose(left, "y").is_ok());
        cluster.loop.run_for(kSecond);
        for (uint64_t id : {1u, 4u})
            CHECK(cluster.node(id).state->log == std::vector<std::string>{"x", "y"});
        CHECK((cluster.driver(4).status().role == RaftRole::learner) == (left == 3));
    }
}

TEST_CASE("a metad that the majority needs is not removed") {
    FakeCluster cluster(3);
    cluster.start_all();
    const uint64_t leader = cluster.wait_for_leader();
    const uint64_t dead = other_than(leader);
    cluster.stop(dead);
    cluster.loop.run_for(3 * kSecond);
    CHECK(cluster.order(leader, GroupOrder::remove, other_than(leader, dead)).code() ==
          Errc::conflict);
    CHECK(cluster.order(leader, GroupOrder::remove, dead).is_ok());
    CHECK(cluster.propose(leader, "x").is_ok());
}

// Without that number damage of the log's end looks like a write that was cut short.
TEST_CASE("a metad that does not know where its log ended has no vote") {
    FakeCluster cluster(3);
    cluster.start_all();
    const uint64_t leader = cluster.wait_for_leader();
    const uint64_t node = other_than(leader), third = other_than(leader, node);
    REQUIRE(cluster.propose(leader, "x").is_ok());
    cluster.loop.run_for(kSecond);
    cluster.stop(third);
    REQUIRE(cluster.propose(leader, "y").is_ok());
    cluster.stop(node);
    cluster.stop(leader);
    auto& disk = cluster.node(node).disk;
    const std::string segment = disk.files(".seg").front();
    Bytes log = disk.content(segment);
    size_t end = log.size();
    while (log[end - 1] == 0) --end;
    const auto lose = [&](size_t bytes) {
        std::fill_n(log.begin() + end - bytes, bytes, 0);
        disk.put(segment, log);
    };
    SUBCASE("missing, and the end damaged") {
        REQUIRE(disk.remove("/data/raft/log.synced").is_ok());
        lose(10);
    }
    SUBCASE("missing, and the last batch gone without a trace") {
        REQUIRE(disk.remove("/data/raft/log.synced").is_ok());
        lose(end % 4096);
    }
    SUBCASE("empty") { disk.put("/data/raft/log.synced", {}); }
    SUBCASE("damaged") { disk.flip_bit("/data/raft/log.synced", 3, 0); }
    REQUIRE(cluster.start(third).is_ok());
    REQUIRE(cluster.start(node).is_ok());
    CHECK(cluster.wait_for_leader(20 * kSecond) == 0);
    CHECK(says(cluster.driver(node), fmt::format("lumeofs raft readmit {}", node)));
    REQUIRE(cluster.start(leader).is_ok());
    const uint64_t next = cluster.wait_for_leader();
    REQUIRE(next != 0);
    CHECK(cluster.node(next).state->log == std::vector<std::string>{"x", "y"});
    REQUIRE(cluster.readmit(next, node).is_ok());
    CHECK(all_vote(cluster.driver(next).status()));
    CHECK(cluster.node(node).state->log == std::vector<std::string>{"x", "y"});
}

TEST_CASE("where a majority was put back, people go on with the disk that has most") {
    FakeCluster cluster(3);
    cluster.start_all();
    const uint64_t c = cluster.wait_for_leader();
    const uint64_t a = other_than(c), b = other_than(c, a);
    std::vector<std::shared_ptr<const sim::SimDisk::Image>> older(4);
    const auto note = [&](uint64_t id, const std::string& command) {
        REQUIRE(cluster.propose(c, command).is_ok());
        cluster.loop.run_for(kSecond);
        older[id] = cluster.node(id).disk.image();
    };
    note(a, "x");
    note(b, "y");
    REQUIRE(cluster.propose(c, "z").is_ok());
    cluster.loop.run_for(kSecond);
    for (uint64_t id : {a, b}) cluster.put_back(id, older[id]);
    cluster.loop.run_for(10 * kSecond);
    REQUIRE(cluster.wait_for_leader(kSecond) == 0);
    const auto recover = [&](uint64_t id) {
        auto answer = std::make_shared<Result<std::string>>(Errc::timeout);
        cluster.loop.post([&, answer] {
            cluster.driver(id).order({GroupOrder::recover, NodeId{id}},
                                     [answer](Result<std::string> r) { *answer = std::move(r); });
        });
        cluster.loop.run_for(2 * kSecond);
        return *answer;
    };
    std::vector<std::string> left{"x", "y", "z"};
    uint64_t best = c;
    SUBCASE("the one that was not") {
        CHECK(recover(a).status().text().find("may still have its disk") != std::string_view::npos);
    }
    SUBCASE("of those that were, the newer one") {
        cluster.wipe(c);
        REQUIRE(cluster.start(c).is_ok());
        cluster.loop.run_for(2 * kSecond);
        const std::string advice = fmt::format("lumeofs raft recover {}", b);
        CHECK(recover(a).status().text().find(advice) != std::string_view::npos);
        left.pop_back();
        best = b;
    }
    CHECK(says(cluster.driver(best), fmt::format("lumeofs raft recover {}", best)));
    REQUIRE(recover(best).is_ok());
    REQUIRE(cluster.wait_for_leader() == best);
    cluster.loop.run_for(2 * kSecond);
    CHECK(all_vote(cluster.driver(best).status()));
    for (uint64_t id : {a, b, c}) CHECK(cluster.node(id).state->log == left);
}

TEST_CASE("a lone metad that does not know where its log ended goes on by command") {
    FakeCluster cluster(1);
    cluster.start_all();
    REQUIRE(cluster.wait_for_leader() == 1);
    REQUIRE(cluster.propose(1, "x").is_ok());
    cluster.stop(1);
    REQUIRE(cluster.node(1).disk.remove("/data/raft/log.synced").is_ok());
    REQUIRE(cluster.start(1).is_ok());
    CHECK(cluster.wait_for_leader(5 * kSecond) == 0);
    CHECK(says(cluster.driver(1), "lumeofs raft recover 1"));
    cluster.loop.post([&] {
        cluster.driver(1).order({GroupOrder::recover, NodeId{1}}, [](const auto&) {});
    });
    REQUIRE(cluster.wait_for_leader() == 1);
    CHECK(cluster.node(1).state->log == std::vector<std::string>{"x"});
}

TEST_CASE("there is room as long as a majority has some") {
    FakeCluster cluster(3);
    cluster.start_all();
    const uint64_t leader = cluster.wait_for_leader();
    cluster.driver(other_than(leader)).set_disk_full(true);
    cluster.loop.run_for(kSecond);
    CHECK(cluster.driver(leader).has_room());
    CHECK(cluster.driver(leader).status().members[other_than(leader) - 1].disk_full);
    cluster.driver(leader).set_disk_full(true);
    CHECK_FALSE(cluster.driver(leader).has_room());
    cluster.driver(other_than(leader)).set_disk_full(false);
    cluster.loop.run_for(kSecond);
    CHECK(cluster.driver(leader).has_room());
}

TEST_CASE("a leader whose disk is full hands over to one that has room") {
    FakeCluster cluster(3);
    cluster.start_all();
    const uint64_t leader = cluster.wait_for_leader();
    const uint64_t full = other_than(leader);
    const uint64_t third = 6 - leader - full;
    cluster.driver(full).set_disk_full(true);
    cluster.loop.run_for(kSecond);
    cluster.loop.post([&] { cluster.driver(leader).set_disk_full(true); });
    cluster.loop.run_for(kSecond / 2);
    CHECK(cluster.wait_for_leader() == third);
    CHECK(cluster.propose(third, "x").is_ok());
    // Nobody else has room: it stays.
    cluster.loop.post([&] { cluster.driver(third).set_disk_full(true); });
    cluster.loop.run_for(kSecond);
    CHECK(cluster.wait_for_leader() == third);
}

}  // namespace
}  // namespace lumeofs::consensus

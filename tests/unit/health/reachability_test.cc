// SPDX-License-Identifier: Apache-2.0
// Servers that are heard, but must not count towards fault tolerance.
#include "tests/unit/health/site.h"

namespace lumeofs::client_test {
namespace {

TEST_CASE("a metad that is deaf or behind does not count") {
    Site site(3, 3);
    const NodeId faulty{(site.leader() + 1) % 3 + 1}, other{faulty.value % 3 + 1};
    bool gets_heartbeats = false;
    SUBCASE("it receives nothing") {}
    SUBCASE("it receives no entries") { gets_heartbeats = true; }
    REQUIRE(site.may_stop(metad_name(other)));
    site.network.inspect = [&](sim::ProcessId, sim::ProcessId to, const Frame& frame) {
        return sim::Fate{to == faulty.value &&
                         frame.method == static_cast<uint16_t>(Method::raft) &&
                         (!gets_heartbeats || frame.payload.size() > 0)};
    };
    site.mount()->written("file", Bytes(10));
    REQUIRE(site.eventually([&] {
        return site.reports(gets_heartbeats ? "is behind the leader" : "its own messages arrive");
    }));
    for (int i = 0; i < 20; ++i) {
        site.run_for(kSecond / 7);
        CHECK(site.status()["tolerates"]["metads"].number() == 0);
        CHECK(!site.may_stop(metad_name(other)));
    }
    CHECK(site.may_stop(metad_name(faulty)));
    site.network.inspect = nullptr;
    CHECK(site.eventually(
        [&] { return site.may_stop(metad_name(other)) && !site.reports("METAD_"); }));
}

TEST_CASE("a chunkd that only sends heartbeats does not count") {
    Site site(1, 3);
    site.network.inspect = [](sim::ProcessId, sim::ProcessId to, const Frame& frame) {
        return sim::Fate{to == 11 && frame.method == static_cast<uint16_t>(Method::admin)};
    };
    REQUIRE(site.eventually([&] { return site.reports("does not accept connections"); }));
    CHECK(site.status()["tolerates"]["chunkds"].number() == 1);
    CHECK(!site.may_stop("chunkd-12"));
    CHECK(site.may_stop("chunkd-11"));
    site.network.inspect = nullptr;
    CHECK(site.eventually([&] { return site.may_stop("chunkd-12"); }));
}

TEST_CASE("a mount works across an MTU black hole, which the status shows while it lasts") {
    Site site(3, 3);
    site.network.pads = true;
    const sim::ProcessId client = site.last_client + 1, leader = site.leader() + 1;
    site.network.origins[client] = "10.0.0.9:1";
    std::pair way(client, leader);
    SUBCASE("towards the leader") {}
    SUBCASE("from the leader") { way = {leader, client}; }
    SUBCASE("from a chunkd") { way = {site.servers().chunkd(0).id, client}; }
    site.network.lose_large_packets(way.first, way.second);
    const auto mount = site.mount();
    mount->written("file", Bytes(100'000));
    REQUIRE(site.eventually([&] { return site.reports("MTU_BLACK_HOLE"); }));
    CHECK(site.reports("between 10.0.0.9 and "));
    site.network.heal();
    site.run_for(90 * kSecond);
    CHECK(!site.reports("MTU_BLACK_HOLE"));
}

TEST_CASE("a new leader does not count a chunkd before it has reached it") {
    Site site(3, 3);
    site.change_leader();
    CHECK(site.status()["tolerates"]["chunkds"].number() == 2);
    site.network.inspect = [](sim::ProcessId, sim::ProcessId to, const Frame& frame) {
        return sim::Fate{to == 11 && frame.method == static_cast<uint16_t>(Method::admin)};
    };
    site.change_leader();
    for (int i = 0; i < 20; ++i, site.run_for(kSecond)) {
        REQUIRE(site.status()["tolerates"]["chunkds"].number() == 1);
        REQUIRE(!site.may_stop("chunkd-12"));
    }
}

TEST_CASE("a node's record marks the disk that the status calls slow") {
    Site site(1, 3);
    const auto is_slow = [&] {
        return site.get("/nodes/chunkd-11")["disks"].items().at(0)["slow"].flag();
    };
    CHECK(!is_slow());
    site.servers().chunkd(0).disk->model("/data").seek = 600 * kMillisecond;
    const auto mount = site.mount();
    REQUIRE(site.eventually([&] {
        mount->written(std::to_string(site.now()), Bytes(8192));
        return site.reports("has recently stalled");
    }));
    CHECK(site.eventually(is_slow));
}

void exhaust_descriptors(Site& site, size_t metad) {
    site.servers().metad(metad).disk->inject({sim::DiskOp::read, "/raft/identity", Errc::mfile});
}

// Counts the changes of leader. `each_second` gets the current one.
size_t count_handovers(Site& site, int seconds, const std::function<void(size_t)>& each_second) {
    size_t changes = 0;
    for (size_t leader = site.leader(); seconds-- > 0; site.run_for(kSecond)) {
        REQUIRE(site.eventually([&] { return site.leader() < 3; }));
        changes += std::exchange(leader, site.leader()) != site.leader() ? 1 : 0;
        each_second(leader);
    }
    return changes;
}

TEST_CASE("a leader without descriptors hands over to a metad that has some") {
    Site site(3, 3);
    const size_t first = site.leader(), second = (first + 1) % 3, third = (first + 2) % 3;
    for (size_t i = 0; i < 3; ++i) exhaust_descriptors(site, i);
    CHECK(count_handovers(site, 30, [](size_t) {}) == 0);
    CHECK(site.reports("lacked file descriptors"));
    site.servers().metad(third).disk->clear_faults();
    CHECK(count_handovers(site, 30, [](size_t) {}) == 1);
    CHECK(site.leader() == third);
    for (const size_t i : {first, second}) site.servers().metad(i).disk->clear_faults();
    site.run_for(10 * kMinute);
    CHECK(!site.reports("METAD_"));
}

TEST_CASE("the leadership does not circle if each leader runs out of descriptors") {
    Site site(3, 3);
    const auto follow_leader = [&](size_t leader) {
        for (size_t i = 0; i < 3; ++i) site.servers().metad(i).disk->clear_faults();
        exhaust_descriptors(site, leader);
    };
    CHECK(count_handovers(site, 90, follow_leader) == 2);
}

}  // namespace
}  // namespace lumeofs::client_test

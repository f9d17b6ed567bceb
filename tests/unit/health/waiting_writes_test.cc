// SPDX-License-Identifier: Apache-2.0
// A stop that `can-stop` allows blocks no write: the chunk that it waits for is repaired at once.
#include "tests/unit/health/site.h"

namespace lumeofs::client_test {
namespace {

constexpr size_t kLogBytes = 2 << 20;
constexpr Nanos kShorterThanAnyGrace = 20 * kSecond;

struct PolicySite : Site {
    explicit PolicySite(size_t chunkd_count, size_t volumes = 0) : Site(3, chunkd_count, volumes) {}

    void set_policy(const std::string& policy, const std::string& volume = "default") {
        const Json arguments = {{"path", "/"}, {"policy", policy}, {"volume", volume}};
        REQUIRE(order({"PUT", "/policy", arguments}).error_text() == "");
    }
    void write_log(const std::string& policy) {
        set_policy(policy);
        log = client->written("log", contents);
        run_for(10 * kSecond);
        REQUIRE(eventually([&] { return status()["stable"].flag(); }));
    }
    std::vector<uint64_t> members() { return chunks(log).at(0).members; }
    static size_t index_of(uint64_t node) { return node - chunkd_id(0); }
    static std::string name(uint64_t node) { return chunkd_name(NodeId{node}); }
    std::string refusal(uint64_t node) { return get("/nodes/" + name(node))["stop_reason"].text(); }

    void stop(uint64_t node) {
        bool stopped = false;
        servers().chunkd(index_of(node)).chunkd->stop([&] { stopped = true; });
        REQUIRE(run_until([&] { return stopped; }));
        kill_chunkd(index_of(node));
    }
    void stop_when_allowed(uint64_t node) {
        REQUIRE(eventually([&] { return may_stop(name(node)); }));
        stop(node);
    }
    void fill(uint64_t node) {
        sim::SimDisk& disk = *servers().chunkd(index_of(node)).disk;
        disk.set_capacity(disk.used_bytes() + kChunkSize / 2);
        REQUIRE(eventually(
            [&] { return get("/nodes/" + name(node))["free_bytes"].number() < kChunkSize; }));
    }
    void check_append(const std::function<void()>& meanwhile = [] {}) {
        const Nanos began = now();
        const HandleId handle = client->open(log)->handle;
        const Bytes line = pattern(2, 100);
        REQUIRE(client->write(handle, contents.size(), line).is_ok());
        meanwhile();
        REQUIRE(client->fsync(handle).is_ok());
        CHECK(now() - began < kShorterThanAnyGrace);
        REQUIRE(client->close(handle).is_ok());
        contents.insert(contents.end(), line.begin(), line.end());
        const auto reader = mount();
        CHECK((*reader->read(reader->open(log, 0)->handle, 0, 2 * kLogBytes) == contents));
    }

    const std::unique_ptr<TestClient> client = mount();
    Bytes contents = pattern(1, kLogBytes);
    InodeId log;
};

TEST_CASE("waiting writes: a chunk without a spare replica is repaired when it is written") {
    PolicySite site(4);
    site.write_log("replica:2");
    const std::vector<uint64_t> members = site.members();
    std::function<void()> meanwhile = [] {};
    SUBCASE("its primary is stopped") { site.stop_when_allowed(members[0]); }
    SUBCASE("its secondary is stopped") { site.stop_when_allowed(members[1]); }
    SUBCASE("its primary crashes") { site.kill_chunkd(site.index_of(members[0])); }
    SUBCASE("its secondary crashes") { site.kill_chunkd(site.index_of(members[1])); }
    SUBCASE("a maintenance begins after the stop") {
        site.stop(members[1]);
        const std::string path = "/nodes/" + site.name(members[1]) + "/maintenance";
        REQUIRE(site.order({"POST", path, {{"hours", 4}}}).is_ok());
    }
    SUBCASE("a snapshot shares the chunk") {
        REQUIRE(site.order({"POST", "/snapshots", {{"path", "/"}, {"name", "s"}}}).is_ok());
        site.stop_when_allowed(members[0]);
    }
    SUBCASE("the leader changes while the write waits") {
        site.stop_when_allowed(members[1]);
        meanwhile = [&site] {
            site.run_for(2 * kSecond);
            site.change_leader();
        };
    }
    SUBCASE("its members cannot reach each other") {
        site.network.block(members[0], members[1]);
        site.network.block(members[1], members[0]);
    }
    site.check_append(meanwhile);
}

TEST_CASE("waiting writes: a chunk does not wait for the first of two stopped servers") {
    PolicySite site(4);
    site.write_log("replica:3");
    const std::vector<uint64_t> members = site.members();
    site.stop_when_allowed(members[2]);
    site.check_append();
    CHECK(!site.may_stop(site.name(members[1])));
    site.stop(members[1]);
    site.check_append();
}

TEST_CASE("waiting writes: an erasure-coded file is written while a shard is offline") {
    PolicySite site(3);
    site.write_log("ec:2+1,cold=0");
    REQUIRE(site.eventually([&] { return site.chunks(site.log).at(0).stripe != nullptr; }));
    site.stop_when_allowed(site.chunkd_id(0));
    site.check_append();
}

TEST_CASE("waiting writes: repeated truncations do not wait for a stopped server") {
    PolicySite site(4);
    site.write_log("replica:2");
    site.stop_when_allowed(site.members()[1]);
    const Nanos began = site.now();
    for (uint64_t round = 1; round <= 40; ++round) {
        REQUIRE(site.client->truncate(site.log, kLogBytes / 2 + round).is_ok());
        REQUIRE(site.client->truncate(site.log, kLogBytes).is_ok());
    }
    CHECK(site.now() - began < kShorterThanAnyGrace);
}

TEST_CASE(
    "waiting writes: a chunk that is only read waits for its server, and nothing is damaged") {
    PolicySite site(4);
    site.write_log("replica:2");
    const std::vector<uint64_t> members = site.members();
    site.stop_when_allowed(members[0]);
    const auto reader = site.mount();
    CHECK((*reader->read(reader->open(site.log, 0)->handle, 0, kLogBytes) == site.contents));
    site.run_for(kMinute);
    CHECK(std::ranges::is_permutation(site.members(), members));
    CHECK(!site.reports("WRITES_WAIT"));
    CHECK(!site.may_stop(site.name(members[1])));
}

TEST_CASE("waiting writes: a reader's report of a missing replica starts no repair") {
    PolicySite site(4);
    site.write_log("replica:2");
    const std::vector<uint64_t> members = site.members();
    const auto reader = site.mount();
    site.kill_chunkd(site.index_of(members[0]));
    const Nanos grace_lasts_until = site.now() + kShorterThanAnyGrace;
    site.traffic.undecided = true;  // the other member does not answer in place of the primary
    const HandleId handle = reader->open(site.log, 0)->handle;
    const uint64_t requests = site.traffic.session_requests;
    CHECK((*reader->read(handle, 0, kLogBytes) == site.contents));
    REQUIRE(site.traffic.session_requests > requests);
    REQUIRE(site.now() < grace_lasts_until);
    site.run_for(grace_lasts_until - site.now());
    CHECK(std::ranges::is_permutation(site.members(), members));
}

TEST_CASE("waiting writes: can-stop refuses if no server has the space for a repair") {
    PolicySite site(3);
    site.write_log("replica:2");
    const std::vector<uint64_t> members = site.members();
    for (size_t i = 0; i < 3; ++i) {
        if (std::ranges::count(members, site.chunkd_id(i)) == 0) site.fill(site.chunkd_id(i));
    }
    CHECK(site.refusal(members[0]).starts_with("1 chunk server with free space would be left"));
    site.stop(members[0]);
    CHECK(site.eventually([&] { return site.reports("WRITES_WAIT"); }));
}

TEST_CASE(
    "waiting writes: can-stop refuses for a single replica until a maintenance has moved it") {
    PolicySite site(3, 1);
    REQUIRE(site.order({"PUT", "/cluster/config/min_write_replicas", {{"value", 1}}}).is_ok());
    site.run_for(15 * kSecond);
    std::string volume = "default";
    SUBCASE("in the default volume") {}
    SUBCASE("in another volume") { volume = "v1"; }
    site.set_policy("replica:1", volume);
    const auto writer = site.mount(volume);
    const InodeId file = writer->written("file", site.contents);
    site.run_for(15 * kSecond);
    uint64_t holder = 0;
    for (size_t i = 0; i < 3; ++i) {
        if (site.get("/nodes/" + site.name(site.chunkd_id(i)))["chunks"].number() > 0)
            holder = site.chunkd_id(i);
    }
    REQUIRE(holder != 0);
    site.mount(volume == "v1" ? "default" : "v1")->written("on all servers", site.contents);
    site.run_for(15 * kSecond);
    for (size_t i = 0; i < 3; ++i) {
        REQUIRE(site.get("/nodes/" + site.name(site.chunkd_id(i)))["chunks"].number() > 0);
        CHECK(site.may_stop(site.name(site.chunkd_id(i))) == (site.chunkd_id(i) != holder));
    }
    REQUIRE(site.refusal(holder).find("replica:1") != std::string::npos);
    REQUIRE(site.order({"POST", "/nodes/" + site.name(holder) + "/maintenance"}).is_ok());
    site.stop_when_allowed(holder);
    const Nanos began = site.now();
    const auto reader = site.mount(volume);
    CHECK((*reader->read(reader->open(file, 0)->handle, 0, kLogBytes) == site.contents));
    CHECK(site.now() - began < kShorterThanAnyGrace);
}

}  // namespace
}  // namespace lumeofs::client_test

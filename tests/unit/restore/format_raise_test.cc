// SPDX-License-Identifier: Apache-2.0
// Data of a format that this release opens but does not run in (metad/service/format_raise.h).
#include "metad/namespace/records/upkeep.h"
#include "metad/replica.h"
#include "tests/support/world/simulated_release.h"
#include "tests/unit/restore/site_pair.h"

// Replaces common/base/own_release.cc.
const lumeofs::Release& lumeofs::own_release() { return sim::simulated_release(); }

namespace lumeofs::client_test {
namespace {

void check_served_after_raise(RestoredCluster& site) {
    CHECK(site.has("old", pattern(1, 90'000)));
    CHECK(site.state().format().number == kOldestFormat);
    site.put("new", pattern(2, 90'000));
    CHECK(site.has("new", pattern(2, 90'000)));
    CHECK(site.cluster.eventually([&] { return site.state().has_due_queue(); }));
    site.check_tables();
}

}  // namespace

TEST_CASE("format raise: the data of each old format is served in the oldest one that runs") {
    for (uint32_t format = 0; format < kOldestFormat; ++format) {
        CAPTURE(format);
        const sim::OldRelease release(format);
        RestoredCluster site;
        site.put("old", pattern(1, 90'000));
        REQUIRE(site.state().format().number == format);
        sim::install_current_release(site.cluster.servers());
        check_served_after_raise(site);
    }
}

TEST_CASE("format raise: a format that runs is left as it is") {
    const sim::OldRelease release(kOldestFormat);
    RestoredCluster site;
    site.put("old", pattern(1, 90'000));
    sim::install_current_release(site.cluster.servers());
    check_served_after_raise(site);
}

TEST_CASE("format raise: replicas that have applied different parts of the log end up alike") {
    const sim::OldRelease release(1);
    RestoredCluster site(1, 3, 3);
    sim::Cluster& servers = site.cluster.servers();
    const auto state_of = [&](size_t i) -> auto& { return servers.metad(i).metad->state(); };
    const size_t leader = site.cluster.leader(), behind = (leader + 1) % 3;
    site.put("first", pattern(3, 90'000));
    site.cluster.pause_metad(behind);
    site.put("old", pattern(1, 90'000));
    REQUIRE(state_of(behind).applied() < state_of(leader).applied());
    for (size_t i = 0; i < 3; ++i) servers.crash(servers.metad(i), i != leader);
    sim::simulated_release() = sim::current_release();
    for (size_t i = 0; i < 3; ++i) servers.start(servers.metad(i));
    check_served_after_raise(site);
    REQUIRE(site.cluster.eventually([&] {
        return state_of(0).applied() == state_of(1).applied() &&
               state_of(0).applied() == state_of(2).applied();
    }));
    CHECK(*state_of(0).digest() == *state_of(1).digest());
    CHECK(*state_of(0).digest() == *state_of(2).digest());
}

TEST_CASE("format raise: each volume is raised before its leader serves") {
    const sim::OldRelease release(2);
    sim::Cluster cluster(1, {.clients = 0, .alike = true, .volumes = 2});
    cluster.world.run_until(cluster.world.now() + 15 * kSecond);
    for (size_t i = 0; i < sim::kMetads; ++i) cluster.crash(cluster.metad(i), false);
    sim::simulated_release() = sim::current_release();
    for (size_t i = 0; i < sim::kMetads; ++i) cluster.start(cluster.metad(i));
    std::set<uint32_t> served;
    for (int step = 0; step < 20'000 && served.size() < 3; ++step) {
        cluster.world.run_until(cluster.world.now() + kMillisecond);
        for (size_t i = 0; i < sim::kMetads; ++i) {
            for (uint32_t group = 0; group < 3 && cluster.metad(i).up; ++group) {
                metad::Replica* replica = cluster.metad(i).metad->replica(group);
                if (replica == nullptr || !replica->service().leading()) continue;
                REQUIRE(replica->state().format().number == kOldestFormat);
                served.insert(group);
            }
        }
    }
    CHECK(served.size() == 3);
    CHECK(cluster.violation() == "");
}

TEST_CASE("format raise: metadata of an old format is found to be old, and can be adopted") {
    const sim::OldRelease release(1);
    RestoredCluster site;
    site.put("old", pattern(1, 90'000));
    const auto backup = site.backup();
    sim::install_current_release(site.cluster.servers());
    site.cluster.run_for(5 * kSecond);
    backup();
    REQUIRE(site.cluster.eventually([&] { return site.reports("METADATA_OLD"); }));
    site.restore([] {});
    check_served_after_raise(site);
}

TEST_CASE("format raise: it does not let the trash follow a clock that is ahead") {
    const sim::OldRelease release(1);
    RestoredCluster site;
    site.put("old", pattern(1, 90'000));
    const Nanos before = site.state().last_now_ns();
    site.cluster.servers().metad(0).skew.wall_offset += 30 * kDay;
    sim::install_current_release(site.cluster.servers());
    REQUIRE(site.cluster.eventually([&] { return site.state().last_now_ns() > before + kDay; }));
    const auto trash = metad::record::TrashTime::load(site.state().records());
    REQUIRE(trash.has_value());
    CHECK(trash->time < before + kHour);
}

TEST_CASE("format raise: a chunkd waits while a leader serves in an old format") {
    const sim::OldRelease release(3);
    RestoredCluster site;
    site.put("old", pattern(1, 90'000));
    // The leadership has begun, so it now stands for one of the previous release.
    sim::simulated_release() = sim::current_release();
    site.cluster.kill_chunkd(0);
    site.cluster.start_chunkd(0);
    site.cluster.run_for(20 * kSecond);
    REQUIRE(site.state().format().number == 3);
    sim::Cluster& servers = site.cluster.servers();
    CHECK(servers.violation() == "");
    const auto online = [&] {
        return site.order({"GET", "/cluster/status"})["chunkds"]["online"].number();
    };
    CHECK(online() == 0);
    const uint64_t starts = servers.chunkd(0).starts;
    site.restart_metad();
    CHECK(site.cluster.eventually(
        [&] { return site.state().format().number == kOldestFormat && online() == 3; }));
    CHECK(servers.chunkd(0).starts == starts);
    check_served_after_raise(site);
}

TEST_CASE("format raise: a merge is refused while a site of a mirror is in an old format") {
    const sim::OldRelease release(3);
    SitePair sites;
    sites.split();
    sim::simulated_release() = sim::current_release();
    const auto say = [](const std::string&) { return true; };
    const Status refused = mirror::reunite(sites.line, mirror::Reunion::apply, say);
    CHECK(refused.code() == Errc::config);
    CHECK(refused.text().starts_with("the cluster has format 3"));
}

}  // namespace lumeofs::client_test

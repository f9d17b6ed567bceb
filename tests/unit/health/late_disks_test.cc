// SPDX-License-Identifier: Apache-2.0
// Metads whose disks are not mounted when they start. Invariant: once a cluster has applied a
// command, its metads never have a leader in another one.
#include "tests/unit/health/site.h"

namespace lumeofs::client_test {
namespace {

constexpr const char* kHistoryFile = "/etc/metad.json.history";

// Its cluster was founded without records, as by an earlier release.
struct LateSite : Site {
    explicit LateSite(size_t count, bool keys = false) : Site(count, 3, 0, keys) {
        kill_metads();
        for (size_t i = 0; i < count; ++i) {
            REQUIRE(disk(i).make_dirs("/etc").is_ok());
            servers().metad(i).history_file = kHistoryFile;
            start_metad(i);
        }
        founded = leading().raft().cluster();
    }
    sim::SimDisk& disk(size_t i) { return *servers().metad(i).disk; }
    std::string trouble(size_t i) { return servers().metad(i).metad->raft().status().trouble; }
    bool has_leader_soon() {
        return run_until([this] { return servers().leader() != nullptr; }, 10 * kSecond);
    }
    bool has_file(size_t i, std::string_view part) { return !disk(i).files(part).empty(); }

    raft::Uuid founded;
};

TEST_CASE("metads without their disks found no cluster, and resume with them") {
    for (const auto& [count, keys] : {std::pair(1u, false), {3u, false}, {3u, true}}) {
        LateSite site(count, keys);
        for (unsigned late = 1; late < 1u << count; ++late) {
            CAPTURE(late);
            site.kill_metads();
            std::map<size_t, std::shared_ptr<const sim::SimDisk::Image>> unmounted;
            for (size_t i = 0; i < count; ++i) {
                if ((late >> i & 1) == 0) continue;
                unmounted[i] = site.disk(i).image();
                site.disk(i).lose_tree("/data");
            }
            for (size_t i = 0; i < count; ++i) site.start_metad(i);
            REQUIRE(site.has_leader_soon() == (2 * unmounted.size() < count));
            site.run_for(kSecond);
            for (const auto& [i, image] : unmounted) {
                CHECK(site.trouble(i).find(" mounted?") != std::string::npos);
                site.kill_metad(i);
                site.disk(i).restore(*image);
                site.start_metad(i);
            }
            REQUIRE(site.eventually([&] { return site.status()["health"].text() == "healthy"; }));
            CHECK(site.leading().raft().cluster() == site.founded);
        }
    }
}

TEST_CASE("one record of any content keeps all peers from founding, until it is deleted") {
    LateSite site(3);
    site.kill_chunkds();
    const auto start_empty = [&site] {
        site.kill_metads();
        for (size_t i = 0; i < 3; ++i) site.disk(i).lose_tree("/data");
        for (size_t i = 0; i < 3; ++i) site.start_metad(i);
    };
    for (size_t i = 0; i < 2; ++i) site.disk(i).lose_file(kHistoryFile);
    for (const char* content : {"", "\n", "not a name", "00000000000000000000000000000000\n"}) {
        REQUIRE(replace_file(site.disk(2), kHistoryFile, as_view(content)).is_ok());
        start_empty();
        REQUIRE_FALSE(site.has_leader_soon());
    }
    site.disk(2).lose_file(kHistoryFile);
    start_empty();
    REQUIRE(site.has_leader_soon());
    CHECK(site.leading().raft().cluster() != site.founded);
    start_empty();  // the first leader has left its record before it could serve
    CHECK_FALSE(site.has_leader_soon());
}

TEST_CASE("a record that cannot be written is reported, and written as soon as possible") {
    LateSite site(1);
    site.kill_metads();
    site.disk(0).lose_file(kHistoryFile);
    site.disk(0).inject({sim::DiskOp::create, "/etc/", Errc::rofs});
    site.start_metad(0);
    REQUIRE(site.has_leader_soon());
    REQUIRE(site.eventually([&] { return site.reports("cannot write /etc/metad.json.history"); }));
    CHECK(site.eventually([&] { return site.status()["stable"].flag(); }));
    site.disk(0).clear_faults();
    CHECK(site.eventually([&] { return site.status()["health"].text() == "healthy"; }));
    site.kill_metads();
    site.disk(0).lose_tree("/data");
    site.start_metad(0);
    CHECK_FALSE(site.has_leader_soon());
}

TEST_CASE("a metad with a record is readmitted on a new disk") {
    LateSite site(3);
    site.empty_metad(0);
    REQUIRE(site.eventually([&] { return site.reports("METAD_REPLACED"); }));
    REQUIRE(site.order({"POST", "/raft/members/master-1/readmit"}).is_ok());
    CHECK(site.eventually([&] { return site.status()["health"].text() == "healthy"; }));
}

TEST_CASE("a backup disk that is mounted late gets a full backup") {
    LateSite site(1);
    Json schedule = {{"to", "/backups"}, {"daily", "02:00"}};
    SUBCASE("without log backups") {}
    SUBCASE("with log backups") { schedule.set("log_every", "60s"); }
    REQUIRE(site.order({"PUT", "/backup/schedule", schedule}).is_ok());
    const auto has_full = [&] {
        const auto files = site.disk(0).files(".lfsbackup");
        return !files.empty() && files[0].ends_with(".lfsbackup");
    };
    REQUIRE(site.eventually(has_full));
    site.run_for(5 * kSecond);
    site.disk(0).lose_tree("/backups");
    REQUIRE(site.order({"PUT", "/cluster/config/trash_days", {{"value", 1}}}).is_ok());
    CHECK(site.run_until(has_full, 2 * kMinute));
    CHECK_FALSE(site.has_file(0, ".lfslog"));
}

TEST_CASE("each change of the cluster key causes one extra backup") {
    Site site(1, 3, 0, true);
    std::set<std::string> backups;
    const auto count_after_a_while = [&] {
        site.run_for(30 * kSecond);
        for (const std::string& file : site.servers().metad(0).disk->files(".lfsbackup"))
            backups.insert(file);
        return backups.size();
    };
    REQUIRE(site.order({"DELETE", "/tokens/admin"}).is_ok());  // nobody would renew it
    const Json schedule = {{"to", "/backups"}, {"daily", "02:00"}};
    REQUIRE(site.order({"PUT", "/backup/schedule", schedule}).is_ok());
    REQUIRE(count_after_a_while() == 1);
    REQUIRE(site.order({"POST", "/keys/rotate"}).is_ok());
    CHECK(count_after_a_while() == 2);
    REQUIRE(site.order({"POST", "/keys/retire"}).error_text() == "");
    CHECK(count_after_a_while() == 3);
    CHECK(count_after_a_while() == 3);
}

}  // namespace
}  // namespace lumeofs::client_test

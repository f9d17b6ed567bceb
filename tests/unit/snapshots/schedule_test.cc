// SPDX-License-Identifier: Apache-2.0
// Snapshot schedules and their retention.
#include "tests/support/world/simulated_release.h"
#include "tests/unit/snapshots/fixture.h"

namespace lumeofs {

// Replaces common/base/own_release.cc.
const Release& own_release() { return sim::simulated_release(); }

}  // namespace lumeofs

namespace lumeofs::client_test {
namespace {

using NameList = std::vector<std::string>;

struct Scheduled : SnapshotCluster {
    ApiAnswer schedule(const char* every, const char* keep) {
        return ask("PUT", "/schedules", {{"path", "/top"}, {"every", every}, {"keep", keep}});
    }
    // The snapshots with this prefix, as numbers of periods.
    std::vector<int64_t> periods(std::string_view prefix, Nanos every) {
        std::vector<int64_t> found;
        for (const auto& row : state().snapshots(0, UINT32_MAX)) {
            if (row.name.starts_with(prefix)) found.push_back(row.created / every);
        }
        return found;
    }
    void shift_clocks(Nanos by) {
        for (size_t i = 0; i < cluster.metads().size(); ++i)
            cluster.servers().metad(i).skew.wall_offset += by;
    }
    size_t count_kept(const NameList& before) {
        const NameList now = snapshot_names();
        return static_cast<size_t>(std::ranges::count_if(
            before, [&](const std::string& name) { return std::ranges::count(now, name) != 0; }));
    }
};

TEST_CASE_FIXTURE(Scheduled, "schedule: each period gets one snapshot, across leader kills") {
    const auto present = [&] {
        return cluster.servers().metad(0).loop->wall_now() / (20 * kSecond);
    };
    const int64_t first = present();
    REQUIRE(schedule("20s", "100").is_ok());
    REQUIRE(schedule("60 seconds", "2m").json["keep"].number() == 2);
    for (uint64_t round = 0; round < 8; ++round) {
        REQUIRE(a.put("/top/file", pattern(round, 9'000)).is_ok());
        // The leader dies before, while and after it takes the snapshot.
        const size_t taken = periods("auto-20s-", 20 * kSecond).size();
        REQUIRE(
            cluster.run_until([&] { return periods("auto-20s-", 20 * kSecond).size() > taken; }));
        cluster.run_for(20 * kSecond + (static_cast<Nanos>(round) - 4) * kMillisecond / 4);
        cluster.change_leader();
        CHECK(b.get("/top/file") == pattern(round, 9'000));
    }
    cluster.run_for(10 * kSecond);
    std::vector<int64_t> elapsed;
    for (int64_t period = first; period <= present(); ++period) elapsed.push_back(period);
    CHECK(fmt::format("{}", fmt::join(periods("auto-20s-", 20 * kSecond), " ")) ==
          fmt::format("{}", fmt::join(elapsed, " ")));
    CHECK(periods("auto-1m-", kMinute).size() == 2);
    CHECK(!has_problem("SNAPSHOT_SCHEDULE"));
}

TEST_CASE_FIXTURE(Scheduled, "schedule: it deletes only its own snapshots") {
    const std::string reserved = "auto-10s-20200101T000000Z";
    snapshot("auto-10s-mine");
    REQUIRE(schedule("10s", "2").is_ok());
    cluster.run_for(30 * kSecond);
    CHECK(ask("POST", "", {{"path", "/top"}, {"name", reserved}}).status == 400);
    CHECK(ask("POST", "/rename", {{"path", "/top"}, {"name", "auto-10s-mine"}, {"to", reserved}})
              .status == 400);
    CHECK(a.mkdir(a.ino("/top/.snap"), reserved).code() == Errc::inval);
    const Json pin = {{"path", "/top"}, {"name", snapshot_names().back()}, {"to", "pinned"}};
    REQUIRE(ask("POST", "/rename", pin).is_ok());
    cluster.run_for(40 * kSecond);
    REQUIRE(ask("DELETE", "/schedules", {{"path", "/top"}}).is_ok());
    const NameList left = snapshot_names();
    REQUIRE(left.size() == 4);
    CHECK(NameList(left.begin(), left.begin() + 2) == NameList{"auto-10s-mine", "pinned"});
    cluster.run_for(30 * kSecond);
    CHECK(snapshot_names() == left);

    REQUIRE(schedule("10s", "1").is_ok());  // a new schedule
    cluster.run_for(30 * kSecond);
    CHECK(count_kept(left) == 4);
}

TEST_CASE_FIXTURE(Scheduled, "schedule: a wrong clock does not wipe the history") {
    REQUIRE(schedule("30s", "5").is_ok());
    cluster.run_for(3 * kMinute);
    const NameList before = snapshot_names();
    REQUIRE(before.size() == 5);
    for (int i = 0; i < 20; ++i) {
        shift_clocks((i % 3 == 2 ? -1 : 1) * 400 * kDay);
        cluster.run_for(kSecond);
    }
    CHECK(count_kept(before) >= 4);
    cluster.change_leader();
    cluster.run_for(10 * kSecond);
    CHECK(count_kept(before) >= 3);

    shift_clocks(-8 * 400 * kDay);  // right again; the newest snapshot is from the future
    const NameList wrong = snapshot_names();
    cluster.run_for(4 * kMinute);
    CHECK(count_kept(wrong) == 0);
    CHECK(snapshot_names().size() == 5);
}

TEST_CASE_FIXTURE(Scheduled, "schedule: a failure shows in the status until it is over") {
    REQUIRE(schedule("10s", "2").is_ok());
    cluster.run_for(30 * kSecond);
    cluster.fill_metads();
    cluster.run_for(30 * kSecond);
    CHECK(has_problem("SNAPSHOT_SCHEDULE"));
    CHECK(snapshot_names().size() == 2);
    cluster.empty_disks();
    cluster.run_for(40 * kSecond);
    CHECK(!has_problem("SNAPSHOT_SCHEDULE"));
}

TEST_CASE_FIXTURE(Scheduled, "schedule: that of a removed directory is ended by inode number") {
    const std::string inode = schedule("300d", "2").json["inode"].text();
    cluster.run_for(3 * kSecond);
    REQUIRE(ask("DELETE", "", {{"path", "/top"}, {"name", snapshot_names().at(0)}}).is_ok());
    REQUIRE(a.remove("/top").is_ok());
    REQUIRE(a.sync_all().is_ok());
    CHECK(has_problem("SNAPSHOT_SCHEDULE"));
    REQUIRE(ask("DELETE", "/schedules", {{"inode", inode}}).is_ok());
    CHECK(!has_problem("SNAPSHOT_SCHEDULE"));
}

TEST_CASE_FIXTURE(Scheduled, "schedule: it keeps the snapshot of an unfinished rollback") {
    REQUIRE(schedule("10s", "1").is_ok());
    cluster.run_for(kSecond);
    const std::string target = snapshot_names().at(0);
    REQUIRE(a.make_directory("/top/new").is_ok());
    snapshot("own", "/top/new");
    begin_rollback(target);
    REQUIRE(rollback_result()["state"].text() == "incomplete");
    cluster.run_for(30 * kSecond);
    CHECK(count_kept({target}) == 1);
    REQUIRE(ask("DELETE", "/rollback").is_ok());
    cluster.run_for(30 * kSecond);
    CHECK(count_kept({target}) == 0);
}

TEST_CASE("schedules spare the snapshots of format 1") {
    const sim::OldRelease release(1);
    Scheduled c;
    const std::string old = "auto-10s-20200101T000000Z";
    REQUIRE(c.a.put("/top/file", pattern(1, 9'000)).is_ok());
    c.snapshot(old);
    REQUIRE(c.a.put("/top/file", pattern(2, 9'000)).is_ok());
    CHECK(c.snapshot_names() == NameList{old});
    sim::install_current_release(c.cluster.servers());
    REQUIRE(c.schedule("10s", "1").is_ok());
    c.cluster.run_for(40 * kSecond);
    c.roll_back(old);
    CHECK(c.b.get("/top/file") == pattern(1, 9'000));
}

}  // namespace
}  // namespace lumeofs::client_test

// SPDX-License-Identifier: Apache-2.0
// Locked snapshots (I44).
#include "metad/server.h"
#include "tests/unit/snapshots/fixture.h"

namespace lumeofs::client_test {
namespace {

struct LockedSnapshot : SnapshotCluster {
    LockedSnapshot() {
        REQUIRE(a.put("/top/f", pattern(1, 9'000)).is_ok());
        REQUIRE(
            ask("POST", "/locked", {{"path", "/top"}, {"name", "safe"}, {"lock", "2m"}}).is_ok());
    }
    ApiAnswer remove() { return ask("DELETE", "", {{"path", "/top"}, {"name", "safe"}}); }
    ApiAnswer lock(const char* time, bool anyway = false) {
        return ask("POST",
                   "/lock",
                   {{"path", "/top"}, {"name", "safe"}, {"lock", time}, {"anyway", anyway}});
    }
};

TEST_CASE_FIXTURE(LockedSnapshot, "lock: nobody removes or renames the snapshot before its time") {
    CHECK(a.remove("/top/.snap/safe").code() == Errc::perm);
    CHECK(a.move("/top/.snap/safe", "/top/.snap/other").code() == Errc::perm);
    CHECK(ask("POST", "/rename", {{"path", "/top"}, {"name", "safe"}, {"to", "other"}}).status ==
          403);
    REQUIRE(a.remove("/top/f").is_ok());
    CHECK(a.remove("/top").code() == Errc::notempty);
    REQUIRE(a.make_directory("/empty").is_ok());
    CHECK(a.move("/empty", "/top").code() == Errc::notempty);
    cluster.change_leader();
    CHECK(remove().error_text().find("locked until") != std::string::npos);
    CHECK(b.get("/top/.snap/safe/f") == pattern(1, 9'000));
    cluster.run_for(2 * kMinute);
    CHECK(ask("GET", "").json["items"].items().at(0)["locked_until_at"].is_null());
    CHECK(a.remove("/top/.snap/safe").is_ok());
    CHECK(state().check_invariants().empty());
}

TEST_CASE_FIXTURE(LockedSnapshot, "lock: it can only be extended, and not by a mount") {
    CHECK(lock("1m").status == 403);
    CHECK(lock("0").status == 400);
    CHECK(lock("91d").status == 409);
    CHECK(lock("91d", true).is_ok());
    cluster.run_for(3 * kMinute);
    CHECK(remove().status == 403);
    cluster.traffic.rewrite = [](wire::MutationT& mutation) {
        if (auto* op = mutation.op.AsMakeSnapshot()) op->lock_ns = kDay;
    };
    CHECK(a.make_directory("/top/.snap/own").code() == Errc::perm);
}

TEST_CASE_FIXTURE(LockedSnapshot, "lock: a clock that jumps ahead does not end it") {
    for (size_t i = 0; i < cluster.metads().size(); ++i)
        cluster.servers().metad(i).skew.wall_offset += 400 * kDay;
    CHECK(remove().status == 403);
    cluster.run_for(20 * kSecond);
    CHECK(remove().status == 403);
    cluster.change_leader();
    cluster.run_for(20 * kSecond);
    CHECK(remove().status == 403);
    cluster.run_for(3 * kMinute);
    CHECK(remove().is_ok());
}

TEST_CASE_FIXTURE(SnapshotCluster, "lock: a schedule keeps locked snapshots beyond its number") {
    const Json schedule = {{"path", "/top"}, {"every", "10s"}, {"keep", "1"}};
    const auto locked_for = [&](const char* time) {
        Json with_lock = schedule;
        return ask("PUT", "/schedules", with_lock.set("lock", time));
    };
    CHECK(locked_for("1d").status == 400);
    REQUIRE(locked_for("45s").is_ok());
    CHECK(ask("PUT", "/schedules", schedule).json["lock_seconds"].number() == 45);
    cluster.run_for(2 * kMinute);
    CHECK(snapshot_names().size() == 5);
    CHECK(!has_problem("SNAPSHOT_SCHEDULE"));
    REQUIRE(locked_for("0").is_ok());
    cluster.run_for(kMinute + 5 * kSecond);
    CHECK(snapshot_names().size() == 1);
    CHECK(state().check_invariants().empty());
}

}  // namespace
}  // namespace lumeofs::client_test

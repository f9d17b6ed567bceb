// SPDX-License-Identifier: Apache-2.0
// R2 and R3 hold whatever the clocks do, and after the writer's session has ended.
#include "metad/namespace/tables/last_change.h"

#include "tests/unit/client/wall_clocks.h"
#include "tests/unit/outage/fixture.h"

namespace lumeofs::client_test {
namespace {

TEST_CASE("last change: a stored value tells own changes from foreign ones") {
    using metad::LastChange;
    const SessionId own{make_id(0, 63, (uint64_t{1} << 33) - 1)}, foreign{7};
    const LastChange made =
        LastChange().followed_by(foreign, 5).followed_by(own, 1).followed_by(own, 2);
    CHECK(made.packed() < uint64_t{1} << 62);
    const LastChange last = LastChange::unpacked(made.packed());
    CHECK(last.session == own);
    CHECK_FALSE(last.has_foreign_change(own, 5, 8));
    CHECK(last.has_foreign_change(own, 4, 8));
    CHECK(last.has_foreign_change(own, 9, 8));
    CHECK(last.has_foreign_change(foreign, 7, 8));
    CHECK_FALSE(last.has_foreign_change(foreign, 8, 8));
    CHECK(LastChange::unpacked(last.followed_by(own, 1 << 30).packed()).session == own);
    CHECK(last.followed_by(SessionId{uint64_t{1} << 33}, 1).packed() == 0);
}

// The simulated clock starts just after kEarliestClock, below which time does not go back.
struct DayLater : Outage {
    DayLater() {
        cluster.servers().metad(0).skew.wall_offset += kDay;
        cluster.run_for(2 * kBeat);
    }
};

TEST_CASE_FIXTURE(DayLater, "last change: a replay finds a conflict after the clock went back") {
    const InodeId file = *away.file(dir, "f", 10);
    REQUIRE(away.file(dir, "tmp", 30).is_ok());
    REQUIRE(away.sync_all().is_ok());
    away.cut_off();
    SUBCASE("removal") { REQUIRE(away.unlink(dir, "f").is_ok()); }
    SUBCASE("replacement") { REQUIRE(away.rename(dir, "tmp", dir, "f").is_ok()); }
    SUBCASE("rename") { REQUIRE(away.rename(dir, "f", dir, "moved").is_ok()); }
    const Nanos before = cluster.committed(file).ctime_ns;
    cluster.servers().metad(0).skew.wall_offset -= 120 * kMinute;
    overwrite("d/f", 11);
    REQUIRE(cluster.committed(file).ctime_ns <= before);
    restart_leader();
    reconnect();
    CHECK(holds("d/f", data_of_size(11)));
    CHECK(stat("lost+found-1000/UNAPPLIED-CHANGES").is_ok());
}

TEST_CASE_FIXTURE(DayLater, "last change: replayed entries do not hide their directory's chmod") {
    const InodeId sub = away.mkdir(dir, "sub")->ino;
    REQUIRE(away.sync_all().is_ok());
    away.cut_off();
    for (const char* name : {"a", "b", "c"}) REQUIRE(away.file(sub, name).is_ok());
    REQUIRE(away.set_mode(sub, 0777).is_ok());
    cluster.servers().metad(0).skew.wall_offset -= 120 * kMinute;
    uint32_t expected = 0777;
    SUBCASE("chmod") { REQUIRE(other.set_mode(sub, expected = 0700).is_ok()); }
    SUBCASE("a snapshot is no change") {
        REQUIRE(other.mkdir(stat("d/sub/.snap")->ino, "s").is_ok());
    }
    reconnect();
    CHECK(stat("d/sub/c").is_ok());
    CHECK(stat("d/sub")->mode == (S_IFDIR | expected));
}

TEST_CASE_FIXTURE(Outage, "last change: empty files stay suspect after their writer's session") {
    REQUIRE(other.file(kRootInode, "data", 100).is_ok());
    REQUIRE(other.file(kRootInode, "unrelated").is_ok());
    REQUIRE(away.create("created").is_ok());
    const InodeId chmodded = away.create("chmodded")->attr.ino;
    REQUIRE(away.open(*other.file(kRootInode, "truncated"), 1 | OpenMode::kTruncate).is_ok());
    const Opened appended = *away.open(*other.file(kRootInode, "appended"), 1 | OpenMode::kAppend);
    REQUIRE(away.write(appended.handle, 0, data_of_size(50)).is_ok());
    crash();
    restart_leader();
    const auto evict = [&] { cluster.admin({"DELETE", "/sessions/" + std::to_string(session)}); };
    SUBCASE("evicted at once") { evict(); }
    SUBCASE("evicted while dormant") {
        wait_out();
        evict();
    }
    SUBCASE("expired") {
        wait_out();
        skip_time(cluster, kDay);
    }
    REQUIRE(cluster.run_until([&] { return !cluster.lives(session); }));
    cluster.run_for(3 * kSecond);
    restart_leader();
    REQUIRE(cluster.committed(appended.attr.ino).size == 0);
    REQUIRE(other.set_mode(chmodded, 0600).is_ok());
    for (const std::string name : {"created", "chmodded", "truncated", "appended"}) {
        CAPTURE(name);
        CHECK(other.rename(kRootInode, name, kRootInode, "data").code() == Errc::io);
    }
    REQUIRE(holds("data", data_of_size(100)));
    CHECK(other.rename(kRootInode, "unrelated", kRootInode, "data").is_ok());
    overwrite("data", 100);
    SetAttrs touch;
    touch.mtime_now = true;
    REQUIRE(other.set(stat("created")->ino, touch).is_ok());
    CHECK(other.rename(kRootInode, "created", kRootInode, "data").is_ok());
}

TEST_CASE_FIXTURE(Outage, "last change: a closed empty file is trusted if the leader survived") {
    REQUIRE(other.file(kRootInode, "data", 100).is_ok());
    REQUIRE(away.file(kRootInode, "empty").is_ok());
    cluster.run_for(15 * kSecond);
    away.lose_session();
    CHECK(other.rename(kRootInode, "empty", kRootInode, "data").is_ok());
}

TEST_CASE_FIXTURE(Outage, "last change: only another mount's empty file costs a writer a commit") {
    const auto commits_of_writes = [&](const Result<Opened>& file) {
        const uint64_t before = cluster.traffic.mutations;
        for (uint64_t at = 0; at < 3; ++at) REQUIRE(away.write(file->handle, at, {1}).is_ok());
        return cluster.traffic.mutations - before;
    };
    CHECK(commits_of_writes(away.create("new")) == 0);
    CHECK(commits_of_writes(away.open(*away.file(kRootInode, "own"), 1)) == 0);
    const InodeId truncated = *other.file(kRootInode, "truncated");
    CHECK(commits_of_writes(away.open(truncated, 1 | OpenMode::kTruncate)) == 0);
    CHECK(commits_of_writes(away.open(*other.file(kRootInode, "foreign"), 1)) == 1);
}

}  // namespace
}  // namespace lumeofs::client_test

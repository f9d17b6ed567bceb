// SPDX-License-Identifier: Apache-2.0
// The snapshots that a directory shows, the space that they hold, and who may enter them.
#include "tests/unit/snapshots/fixture.h"

namespace lumeofs::client_test {
namespace {

std::string listed_snapshots(SnapshotCluster& t, const Json& arguments) {
    const ApiAnswer list = t.ask("GET", "", arguments);
    REQUIRE(list.is_ok());
    std::string text;
    for (const Json& one : list.json["items"].items())
        text += fmt::format("{}@{} ", one["name"].text(), one["path"].text());
    return text;
}

uint64_t bytes_held_by(SnapshotCluster& t, const std::string& name) {
    for (const Json& one : t.ask("GET", "").json["items"].items()) {
        if (one["name"].text() == name) return one["own_bytes"].number();
    }
    FAIL("no snapshot " << name);
    return 0;
}

// As a mount asks: its kernel has checked only the directories that it walked through.
Errc entry_verdict(SnapshotCluster& t, InodeId dir, const Caller& user) {
    const InodeId snap = t.b.find(dir, ".snap")->ino;
    return t.b.wait<Attr>([&](auto done) { t.b.vfs->lookup(user, snap, "old", done); }).code();
}

}  // namespace

TEST_CASE("listing: a directory inherits the snapshots above it that contain it") {
    SnapshotCluster t(1, 1);
    t.snapshot("early");
    REQUIRE(t.a.make_directory("/top/user").is_ok());
    t.snapshot("all", "/");
    t.snapshot("daily");
    t.snapshot("daily", "/top/user");
    CHECK(listed_snapshots(t, {{"path", "/top/user"}}) == "daily@/top/user ");
    const Json above = {{"path", "/top/user"}, {"inherited", true}};
    CHECK(listed_snapshots(t, above) == "all@/ daily@/top ");
    const Json first = t.ask("GET", "", Json(above).set("limit", 1)).json;
    const Json second = t.ask("GET", "", Json(above).set("after", first["next"])).json["items"];
    REQUIRE(second.items().size() == 1);
    CHECK(second.items()[0]["entry"].text() == "daily~" + t.a.ino("/top").to_string());
}

TEST_CASE("listing: a snapshot does not hold what a rollback has brought back") {
    SnapshotCluster t(1, 1);
    constexpr uint64_t kSize = 16 * kBlockSize;
    for (const char* path : {"/top/changed", "/top/deleted"})
        REQUIRE(t.a.put(path, pattern(1, kSize)).is_ok());
    t.snapshot("good");
    REQUIRE(t.a.put("/top/changed", pattern(2, kSize)).is_ok());
    REQUIRE(t.a.remove("/top/deleted").is_ok());
    t.cluster.run_for(10 * kSecond);
    CHECK(bytes_held_by(t, "good") == 2 * kSize);
    const std::string saved = t.roll_back("good");
    CHECK(bytes_held_by(t, "good") == 0);
    CHECK(bytes_held_by(t, saved) == kSize);
    REQUIRE(t.a.put("/top/changed", pattern(3, kSize)).is_ok());
    t.snapshot("later");
    REQUIRE(t.a.remove("/top/deleted").is_ok());
    t.cluster.run_for(10 * kSecond);
    CHECK(bytes_held_by(t, "good") == kSize);
    CHECK(bytes_held_by(t, "later") == kSize);
}

TEST_CASE("listing: .snap does not lead past a directory that was closed at that time") {
    SnapshotCluster t(1, 1);
    REQUIRE(t.a.make_directory("/top/private").is_ok());
    REQUIRE(t.a.make_directory("/top/private/work").is_ok());
    const InodeId closed = t.a.ino("/top/private"), work = t.a.ino("/top/private/work");
    REQUIRE(t.a.set_mode(closed, 0750, 50).is_ok());
    t.snapshot("old");
    const Caller stranger{.uid = 7, .gid = 7}, member{.uid = 8, .gid = 8, .groups = {50}};
    // While the directory is closed, only a mount of the subdirectory gets the user here.
    CHECK(entry_verdict(t, work, stranger) == Errc::ok);
    SUBCASE("it is opened") { REQUIRE(t.a.set_mode(closed, 0755).is_ok()); }
    SUBCASE("it is given to another group") { REQUIRE(t.a.set_mode(closed, 0750, 7).is_ok()); }
    SUBCASE("the subdirectory moves") { REQUIRE(t.a.move("/top/private/work", "/top/w").is_ok()); }
    REQUIRE(t.a.sync_all().is_ok());
    CHECK(entry_verdict(t, work, stranger) == Errc::acces);
    CHECK(entry_verdict(t, work, member) == Errc::ok);
    CHECK(entry_verdict(t, work, Caller()) == Errc::ok);
}

}  // namespace lumeofs::client_test

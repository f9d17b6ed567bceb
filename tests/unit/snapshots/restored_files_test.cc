// SPDX-License-Identifier: Apache-2.0
// What mounts show of a file that returns from the trash with its inode number (N20).
#include "tests/unit/snapshots/fixture.h"

namespace lumeofs::client_test {

TEST_CASE("trash: a mount that had a deleted file open shows it as it is after its restore") {
    SnapshotCluster t(1, 1);
    REQUIRE(t.cluster.admin({"PUT", "/trash/time", {{"path", "/"}, {"keep", "1d"}}}).is_ok());
    REQUIRE(t.a.put("/top/file", pattern(1, 100)).is_ok());
    const InodeId ino = t.b.ino("/top/file");
    t.cluster.run_for(15 * kSecond);
    const HandleId handle = t.b.open(ino, 0)->handle;
    SUBCASE("deleted by that mount") { REQUIRE(t.b.remove("/top/file").is_ok()); }
    SUBCASE("deleted by another") { REQUIRE(t.a.remove("/top/file").is_ok()); }
    t.cluster.run_for(3 * kSecond);
    CHECK(t.b.getattr(ino)->nlink == 0);
    REQUIRE(t.b.close(handle).is_ok());
    t.cluster.run_for(10 * kSecond);

    REQUIRE(t.cluster.admin({"POST", "/trash/restore", {{"path", "/top/file"}}}).is_ok());
    REQUIRE(t.a.ino("/top/file") == ino);
    REQUIRE(t.a.put("/top/file", pattern(2, 200)).is_ok());
    const Attr shown = t.b.getattr(ino).value();
    CHECK(shown.nlink == 1);
    CHECK(shown.size == 200);
}

}  // namespace lumeofs::client_test

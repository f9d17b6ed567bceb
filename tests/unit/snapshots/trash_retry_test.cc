// SPDX-License-Identifier: Apache-2.0
// A restore from the trash whose requests all arrive twice, as after a lost reply.
#include "tests/unit/snapshots/fixture.h"

namespace lumeofs::client_test {

TEST_CASE("trash: a prepared restore can be repeated") {
    SnapshotCluster t(1, 1);
    REQUIRE(t.cluster.admin({"PUT", "/trash/time", {{"path", "/"}, {"keep", "1d"}}}).is_ok());
    REQUIRE(t.a.make_directory("/top/dir").is_ok());
    for (const char* path : {"/top/file", "/top/dir/older", "/top/dir/newer"})
        REQUIRE(t.a.put(path, {1}).is_ok());
    for (const char* path : {"/top/dir/older", "/top/file", "/top/dir/newer"}) {
        t.cluster.run_for(2 * kMinute);
        REQUIRE(t.a.remove(path).is_ok());
        REQUIRE(t.a.sync_all().is_ok());
    }
    Json arguments;
    std::string restored;
    SUBCASE("a file") { arguments = {{"path", restored = "/top/file"}}; }
    SUBCASE("a file, to another name") {
        const ApiAnswer taken = t.cluster.admin(
            {"POST", "/trash/restore", {{"path", "/top/file"}, {"to", "/top/dir"}}});
        CHECK(taken.error_text().find("the target 'dir' exists") != std::string::npos);
        arguments = {{"path", "/top/file"}, {"to", restored = "/top/other"}};
    }
    SUBCASE("the last removal in a directory") {
        arguments = {{"path", "/top/dir"}};
        restored = "/top/dir/newer";
    }
    SUBCASE("a directory, to another name") {
        REQUIRE(t.a.remove("/top/dir").is_ok());
        arguments = {{"path", "/top/dir"}, {"to", "/top/other"}};
        restored = "/top/other/newer";
    }
    const auto twice = [&] {
        REQUIRE(t.cluster.admin({"POST", "/trash/restore", arguments}).is_ok());
        const ApiAnswer again = t.cluster.admin({"POST", "/trash/restore", arguments});
        REQUIRE(again.is_ok());
        return again.json;
    };
    arguments.set("prepare", true);
    const Json plan = twice();
    CHECK(plan["done"].number() == 0);
    CHECK(!t.b.at(restored));
    arguments.set("after", plan["next"]);
    const Json result = twice();
    CHECK(result["done"].number() == 1);
    CHECK(result["next"].is_null());
    CHECK(t.b.get(restored) == Bytes{1});
    CHECK(!t.b.at("/top/dir/older"));
    CHECK(!t.b.at("/top/other/older"));
}

}  // namespace lumeofs::client_test

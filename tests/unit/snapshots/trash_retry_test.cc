// SPDX-License-Identifier: Apache-2.0
// A restore from the trash whose requests all arrive twice, as after a lost reply.
#include "common/admin/router.h"
#include "tests/support/world/cluster.h"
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

TEST_CASE("trash: a deletion that took minutes is restored whole, although replies are lost") {
    SnapshotCluster t(1, 1);
    REQUIRE(t.cluster.admin({"PUT", "/trash/time", {{"path", "/"}, {"keep", "1d"}}}).is_ok());
    constexpr uint32_t kFiles = 2 * kMaxTrashPerRequest + 10;
    const auto path = [](uint32_t number) { return fmt::format("/top/{}", number); };
    for (uint32_t i = 0; i <= kFiles; ++i) REQUIRE(t.a.put(path(i), {1}).is_ok());
    for (uint32_t i = 0; i <= kFiles; ++i) {
        t.cluster.run_for(i < 2 ? 2 * kMinute : kSecond / 2);  // file 0 is a deletion of its own
        REQUIRE(t.a.remove(path(i)).is_ok());
        REQUIRE(t.a.sync_all().is_ok());
    }
    Json arguments = {{"path", "/top"}, {"prepare", true}};
    do {
        // The first try runs out of time after one command.
        auto& metad = t.cluster.servers().metad(0);
        metad.sync_cost = 1'100 * kMillisecond;
        REQUIRE(t.cluster.admin({"POST", "/trash/restore", arguments}).is_ok());
        metad.sync_cost = 0;
        const ApiAnswer repeat = t.cluster.admin({"POST", "/trash/restore", arguments});
        REQUIRE(repeat.is_ok());
        arguments.set("after", repeat.json["next"]);
    } while (!arguments["after"].is_null());
    for (uint32_t i = 0; i <= kFiles; ++i) REQUIRE(t.b.at(path(i)).is_ok() == (i != 0));
}

TEST_CASE("trash: a restore that passes over a deletion says which one it has undone") {
    SnapshotCluster t(1, 1);
    REQUIRE(t.cluster.admin({"PUT", "/trash/time", {{"path", "/"}, {"keep", "1d"}}}).is_ok());
    for (const char* path : {"/top/older", "/top/newer"}) {
        REQUIRE(t.a.put(path, {1}).is_ok());
        t.cluster.run_for(2 * kMinute);
        REQUIRE(t.a.remove(path).is_ok());
        REQUIRE(t.a.sync_all().is_ok());
    }
    REQUIRE(t.a.put("/top/newer", {2}).is_ok());
    const Json older = t.cluster.admin({"GET", "/trash", {{"path", "/top/older"}}}).json;
    const Json result = t.cluster.admin({"POST", "/trash/restore", {{"path", "/top"}}}).json;
    CHECK(result["left_out"].number() == 1);
    CHECK(result["removed_at"].text() == older["items"].items().at(0)["removed_at"].text());
}

TEST_CASE("trash: a late repeat restores exactly what was prepared") {
    SnapshotCluster t(1, 1);
    REQUIRE(t.cluster.admin({"PUT", "/trash/time", {{"path", "/"}, {"keep", "1d"}}}).is_ok());
    for (const char* path : {"/top/file", "/top/earlier", "/top/file"}) {
        REQUIRE(t.a.put(path, {1}).is_ok());
        t.cluster.run_for(2 * kMinute);
        REQUIRE(t.a.remove(path).is_ok());
        REQUIRE(t.a.sync_all().is_ok());
    }
    const auto prepared = [&](Json arguments) {
        ApiRequest request{"POST", "/trash/restore", arguments.set("prepare", true)};
        request.arguments.set("after", t.cluster.admin(request).json["next"]);
        return request;
    };
    SUBCASE("a file that was deleted again stays deleted") {
        const ApiRequest request = prepared({{"path", "/top/file"}});
        REQUIRE(t.cluster.admin(request).is_ok());
        REQUIRE(t.a.remove("/top/file").is_ok());
        REQUIRE(t.a.sync_all().is_ok());
        CHECK(t.cluster.admin(request).status == 409);
        CHECK(!t.b.at("/top/file"));
    }
    SUBCASE("`since` counts from the first request") {
        const ApiRequest request = prepared({{"path", "/top"}, {"since", "3m"}});
        t.cluster.run_for(2 * kMinute);
        CHECK(t.cluster.admin(request).json["done"].number() == 2);
    }
    for (const char* path : {"/top/file", "/top"}) {
        SUBCASE(path) {  // both tries are in progress at once
            const ApiRequest request = prepared({{"path", path}});
            std::vector<ApiAnswer> answers;
            t.cluster.servers().metad(0).loop->post([&] {
                for (int i = 0; i < 2; ++i)
                    t.cluster.leading().admin().answer(
                        request, [&](const ApiAnswer& one) { answers.push_back(one); });
            });
            REQUIRE(t.cluster.run_until([&] { return answers.size() == 2; }, kMinute));
            for (const ApiAnswer& answer : answers) CHECK(answer.json["done"].number() == 1);
        }
    }
}

}  // namespace lumeofs::client_test

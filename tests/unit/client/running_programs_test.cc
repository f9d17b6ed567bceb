// SPDX-License-Identifier: Apache-2.0
// ETXTBSY between mounts (F7).
#include <doctest/doctest.h>

#include "tests/unit/client/fixture.h"

namespace lumeofs::client_test {
namespace {

struct Deployment {
    Deployment() {
        runner.start();
        writer.start();
        ino = writer.written("tool", pattern(1, 10'000));
    }
    Result<Opened> run() { return runner.open(ino, OpenMode::kExecute); }

    Cluster cluster{1, 3};
    TestClient runner{cluster, 1}, writer{cluster, 2};
    InodeId ino;
};

TEST_CASE_FIXTURE(Deployment, "a running program cannot be changed from another mount") {
    REQUIRE(runner.open(ino, 0).is_ok());
    const HandleId program = run()->handle;
    SUBCASE("under the same leader") {}
    SUBCASE("after a failover") { cluster.change_leader(); }
    CHECK(writer.open(ino, 1).code() == Errc::txtbsy);
    CHECK(writer.create("tool", 1 | OpenMode::kTruncate).code() == Errc::txtbsy);
    CHECK(writer.truncate(ino, 0).code() == Errc::txtbsy);
    CHECK(*writer.read(writer.open(ino, 0)->handle, 0, 20'000) == pattern(1, 10'000));
    REQUIRE(runner.close(program).is_ok());
    CHECK(writer.truncate(ino, 0).is_ok());
    CHECK(writer.open(ino, 1).is_ok());
}

TEST_CASE_FIXTURE(Deployment, "a running program costs no request when it is started again") {
    REQUIRE(runner.close(run()->handle).is_ok());
    const Nanos before = cluster.now();
    REQUIRE(run().is_ok());
    CHECK(cluster.now() == before);
    CHECK(writer.open(ino, 1).code() == Errc::txtbsy);
}

TEST_CASE_FIXTURE(Deployment,
                  "mounts that turn from running programs to writing, or back, do not conflict") {
    for (TestClient* client : {&runner, &writer}) REQUIRE(client->open(ino, 0).is_ok());
    for (const uint32_t flags : {OpenMode::kExecute, 1U, OpenMode::kExecute}) {
        CAPTURE(flags);
        const auto open_on = [&](TestClient& client) {
            return begin<Opened>(
                [&](const Done<Opened>& done) { client.vfs->open({}, ino, flags, done); });
        };
        const auto one = open_on(runner), other = open_on(writer);
        REQUIRE(cluster.run_until([&] { return one->has_value() && other->has_value(); }, kSecond));
        REQUIRE(one->value().is_ok());
        REQUIRE(other->value().is_ok());
        REQUIRE(runner.close(one->value()->handle).is_ok());
        REQUIRE(writer.close(other->value()->handle).is_ok());
    }
}

TEST_CASE_FIXTURE(Deployment, "a running program on a dead host blocks nobody") {
    REQUIRE(run().is_ok());
    runner.cut_off();
    CHECK(writer.open(ino, 1).is_ok());
}

TEST_CASE_FIXTURE(Deployment, "a running program or a writer is reported anew after an outage") {
    uint32_t own = OpenMode::kExecute, rival = 1;
    SUBCASE("the program's host returns") {}
    SUBCASE("the writer's host returns") { std::swap(own, rival); }
    REQUIRE(runner.open(ino, 0).is_ok());
    const HandleId before = runner.open(ino, own)->handle;
    runner.cut_off();
    REQUIRE(writer.open(ino, rival).is_ok());
    runner.join_again();
    REQUIRE(cluster.run_until([&] { return runner.vfs->status().lease_valid; }));
    REQUIRE(runner.close(before).is_ok());
    CHECK(runner.open(ino, own).code() == Errc::txtbsy);
}

TEST_CASE_FIXTURE(Deployment, "a running program and a writer that race have one winner") {
    REQUIRE(runner.open(ino, 0).is_ok());  // the leader hears of no close
    REQUIRE(writer.open(ino, 0).is_ok());
    Prng random(1);
    int runs = 0;
    for (int round = 0; round < 60; ++round) {
        CAPTURE(round);
        cluster.traffic.meta.lose_reply_percent = round < 40 ? 0 : 10;
        const auto open_soon = [&](TestClient& client, uint32_t flags) {
            return begin<Opened>([&](const Done<Opened>& done) {
                client.loop.after(static_cast<Nanos>(random.below(5 * kMillisecond)),
                                  [=, this, &client] { client.vfs->open({}, ino, flags, done); });
            });
        };
        const auto ran = open_soon(runner, OpenMode::kExecute), wrote = open_soon(writer, 1);
        REQUIRE(cluster.run_until([&] { return ran->has_value() && wrote->has_value(); }));
        const bool has_run = ran->value().is_ok();
        REQUIRE((has_run ? wrote : ran)->value().code() == Errc::txtbsy);
        const Result<Opened>& winner = (has_run ? ran : wrote)->value();
        REQUIRE(winner.is_ok());
        REQUIRE((has_run ? runner : writer).close(winner->handle).is_ok());
        runs += has_run ? 1 : 0;
    }
    CHECK(runs > 5);
    CHECK(runs < 55);
}

}  // namespace
}  // namespace lumeofs::client_test

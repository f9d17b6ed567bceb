// SPDX-License-Identifier: Apache-2.0
// Changes that wait, unsent, when their program gives up, or when their session or lease ends: none
// of them may happen later, to a file as others have left it since.
#include <doctest/doctest.h>

#include "tests/unit/client/fixture.h"

namespace lumeofs::client_test {
namespace {

// Nobody leads, so nothing is sent.
void nobody_leads(Cluster& cluster) {
    cluster.kill_metad(0);
    cluster.run_for(2 * kBeat);
}

std::shared_ptr<std::optional<Result<Attr>>> begin_cut(TestClient& client, const Opened& file) {
    SetAttrs empty;
    empty.size = 0;
    return begin<Attr>([&](Done<Attr> done) {
        client.vfs->setattr({}, file.attr.ino, file.handle, empty, std::move(done));
    });
}

TEST_CASE("what was given up before it was sent does not happen") {
    for (const bool soft : {false, true}) {
        CAPTURE(soft);
        Cluster cluster;
        ClientOptions options;
        options.soft = soft;
        options.timeo = 3 * kSecond;
        TestClient client(cluster, 7, options);
        client.start();
        client.written("f", pattern(1, 100));
        nobody_leads(cluster);
        Caller caller;
        caller.op = client.vfs->new_op();
        std::optional<Status> removed;
        client.vfs->unlink(
            caller, kRootInode, "f", [&](const Status& status) { removed = status; });
        if (!soft) client.vfs->interrupt(caller.op);
        REQUIRE(cluster.run_until([&] { return removed.has_value(); }));
        CHECK(removed->code() == (soft ? Errc::timedout : Errc::intr));
        cluster.start_metad(0);
        REQUIRE(client.create("g").is_ok());
        cluster.run_for(kSecond);
        CHECK(client.lookup("f").is_ok());
    }
}

TEST_CASE("a slot goes past those who have given up to the next who waits") {
    Cluster cluster;
    TestClient client(cluster);
    client.start();
    cluster.traffic.meta.delay_max_us = 10'000'000;
    std::vector<std::shared_ptr<std::optional<Result<Attr>>>> made;
    for (uint32_t i = 0; i < 3 * kSlotsPerSession; ++i) {
        Caller caller;
        caller.op = client.vfs->new_op();
        made.push_back(begin<Attr>([&](Done<Attr> done) {
            client.vfs->mkdir(caller, kRootInode, std::to_string(i), 0755, std::move(done));
        }));
        if (i >= kSlotsPerSession && i % 8 != 0) client.vfs->interrupt(caller.op);
    }
    for (const auto& one : made) {
        REQUIRE(cluster.run_until([&] { return one->has_value(); }));
    }
    cluster.run_for(60 * kSecond);
    CHECK(client.names().size() < 2 * kSlotsPerSession);
}

TEST_CASE("a handle cuts nothing when its session has ended") {
    for (const bool dirty : {false, true}) {
        CAPTURE(dirty);
        Cluster cluster;
        TestClient client(cluster);
        client.start();
        const InodeId ino = client.written("f", pattern(1, 100'000));
        const auto file = client.open(ino);
        nobody_leads(cluster);
        if (dirty) REQUIRE(client.write(file->handle, 0, pattern(2, 10)).is_ok());
        const auto cut = begin_cut(client, *file);
        cluster.run_for(kSecond);
        REQUIRE(!cut->has_value());
        cluster.start_metad(0);
        client.lose_session();
        REQUIRE(cluster.run_until([&] { return cut->has_value(); }));
        CHECK((*cut)->code() == Errc::io);
        cluster.run_for(kSecond);
        CHECK(cluster.committed(ino).size == 100'000);
    }
}

TEST_CASE("a handle cuts nothing when others have written its file meanwhile") {
    Cluster cluster;
    TestClient client(cluster), other(cluster, 8);
    client.start();
    other.start();
    const InodeId ino = client.written("f", pattern(1, 100'000));
    const auto file = client.open(ino);
    nobody_leads(cluster);
    const auto cut = begin_cut(client, *file);
    client.cut_off();
    cluster.start_metad(0);
    REQUIRE(other.write(other.open(ino)->handle, 0, {1}).is_ok());
    CHECK(!cut->has_value());
    client.join_again();
    REQUIRE(cluster.run_until([&] { return cut->has_value(); }));
    CHECK((*cut)->code() == Errc::io);
    CHECK(other.getattr(ino)->size == 100'000);
}

}  // namespace
}  // namespace lumeofs::client_test

// SPDX-License-Identifier: Apache-2.0
// Opens and leases, where answers are lost and requests are repeated.
#include <doctest/doctest.h>

#include "tests/unit/client/fixture.h"

namespace lumeofs::client_test {
namespace {

// The repeat of the close reaches the leader after the new open, and ends what that has got.
TEST_CASE("a file that is opened by name while it is being closed is open at the leader, too") {
    Cluster cluster;
    TestClient client(cluster);
    client.start();
    auto file = client.create("f");
    const InodeId ino = file->attr.ino;
    REQUIRE(client.write(file->handle, 0, pattern(1, 100)).is_ok());
    REQUIRE(client.close(file->handle).is_ok());
    REQUIRE(cluster.is_open(ino));
    cluster.traffic.meta.lose_reply_percent = 100;
    REQUIRE(cluster.run_until([&] { return !cluster.is_open(ino); }));
    cluster.traffic.meta.lose_reply_percent = 0;
    cluster.run_for(500 * kMillisecond);
    cluster.traffic.meta.delay_once = 1900 * kMillisecond;  // the close is repeated meanwhile
    auto again = begin<Opened>(
        [&](Done<Opened> done) { client.vfs->create({}, kRootInode, "f", 0644, 2, done); });
    REQUIRE(cluster.run_until([&] { return again->has_value(); }));
    REQUIRE((*again)->is_ok());
    CHECK(cluster.is_open(ino));
    CHECK(cluster.has_lease(client.vfs->status().session, ino));
}

// A file with changes, whose lease the leader has forgotten; another client has it open.
struct Forgotten {
    Forgotten() {
        client.start();
        other.start();
        file = client.create("f");
        REQUIRE(client.write(file->handle, 0, pattern(1, 100)).is_ok());
        cluster.forget_lease(client.vfs->status().session, file->attr.ino);
        reader = other.open(file->attr.ino, 0);
    }
    Cluster cluster;
    TestClient client{cluster}, other{cluster, 8};
    Result<Opened> file = Errc::noent, reader = Errc::noent;
};

// The lease is asked for once more to write them.
TEST_CASE("changes are written though the lease was forgotten and others have the file open") {
    Forgotten t;
    auto synced = begin<bool>([&](const Done<bool>& done) {
        t.client.vfs->fsync({}, t.file->handle, false, [done](const Status&) { done(true); });
    });
    REQUIRE(t.cluster.run_until([&] { return synced->has_value(); }));
    CHECK(*t.other.read(t.reader->handle, 0, 100) == pattern(1, 100));
}

// Reads and truncates that come while the leader is asked for the forgotten lease.
TEST_CASE("nothing waits for ever for a lease that the leader has forgotten") {
    for (const bool truncates : {false, true}) {
        CAPTURE(truncates);
        Forgotten t;
        t.cluster.traffic.meta.delay_max_us = 20'000;
        auto changed = begin<bool>([&](const Done<bool>& done) {
            if (!truncates) {
                return t.client.vfs->fsync(
                    {}, t.file->handle, false, [done](const Status&) { done(true); });
            }
            SetAttrs attrs;
            attrs.size = 50;
            t.client.vfs->setattr(
                {}, t.file->attr.ino, t.file->handle, attrs, [done](const auto&) { done(true); });
        });
        std::vector<decltype(begin<ReadData>({}))> reads;
        for (int i = 0; i < 40; ++i) {
            reads.push_back(begin<ReadData>([&](Done<ReadData> done) {
                t.client.vfs->read({}, t.file->handle, 0, 100, done);
            }));
            t.cluster.run_for(kMillisecond);
        }
        REQUIRE(t.cluster.run_until([&] { return changed->has_value(); }));
        for (const auto& read : reads) {
            REQUIRE(t.cluster.run_until([&] { return read->has_value(); }));
        }
    }
}

TEST_CASE("a cut takes the lease again that the leader has forgotten") {
    Cluster cluster;
    TestClient client(cluster);
    client.start();
    const auto file = client.create("f");
    REQUIRE(client.write(file->handle, 0, pattern(1, 100)).is_ok());
    REQUIRE(client.fsync(file->handle).is_ok());
    cluster.forget_lease(client.vfs->status().session, file->attr.ino);
    CHECK(client.truncate(file->attr.ino, 50, file->handle)->size == 50);
    CHECK(cluster.has_lease(client.vfs->status().session, file->attr.ino));
}

TEST_CASE("a write while a time that was set before is being committed has the later time") {
    Cluster cluster;
    TestClient client(cluster);
    client.start();
    auto file = client.create("f");
    REQUIRE(client.write(file->handle, 0, pattern(1, 10'000)).is_ok());
    REQUIRE(client.fsync(file->handle).is_ok());
    SetAttrs past;
    past.mtime = FileTime::of(5'000);
    auto set = begin<Attr>([&](Done<Attr> done) {
        client.vfs->setattr({}, file->attr.ino, file->handle, past, done);
    });
    REQUIRE(cluster.run_until([&] { return set->has_value(); }));
    cluster.traffic.meta.delay_once = 50 * kMillisecond;
    auto synced = begin<bool>([&](const Done<bool>& done) {
        client.vfs->fsync({}, file->handle, false, [done](const Status&) { done(true); });
    });
    cluster.run_for(10 * kMillisecond);
    REQUIRE(!synced->has_value());
    REQUIRE(client.write(file->handle, 0, pattern(2, 10)).is_ok());
    REQUIRE(cluster.run_until([&] { return synced->has_value(); }));
    REQUIRE(client.close(file->handle).is_ok());
    CHECK(FileTime(cluster.committed(file->attr.ino).mtime).ns() > 5'000);
}

// The file is closed, but the leader was not told yet; the open needs no slot and would overtake.
TEST_CASE("an open waits for the cut of a file that was closed a moment ago") {
    Cluster cluster;
    TestClient client(cluster);
    client.start();
    const InodeId ino = client.written("f", pattern(1, 300'000));
    cluster.run_for(kSecond);
    REQUIRE(client.close(client.open(ino, 0)->handle).is_ok());
    cluster.traffic.meta.delay_max_us = 20'000;
    for (uint32_t i = 0; i < 2 * kSlotsPerSession; ++i) {
        client.vfs->mkdir({}, kRootInode, std::to_string(i), 0755, [](const auto&) {});
    }
    SetAttrs attrs;
    attrs.size = 200'000;
    auto cut = begin<Attr>([&](Done<Attr> done) { client.vfs->setattr({}, ino, 0, attrs, done); });
    const auto file = client.open(ino);
    REQUIRE(client.write(file->handle, 0, pattern(2, 10)).is_ok());
    REQUIRE(cluster.run_until([&] { return cut->has_value(); }));
    CHECK((*cut)->is_ok());
    CHECK(client.close(file->handle).is_ok());
    CHECK(cluster.committed(ino).size == 200'000);
}

}  // namespace
}  // namespace lumeofs::client_test

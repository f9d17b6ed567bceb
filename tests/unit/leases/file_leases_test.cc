// SPDX-License-Identifier: Apache-2.0
// File leases between clients: shared, cached and partial ones (F1 to F6).
#include <cstdlib>

#include "metad/service/leader.h"
#include "metad/service/metad_service.h"
#include "tests/support/world/cluster.h"
#include "tests/unit/client/fixture.h"

namespace lumeofs::client_test {
namespace {

constexpr uint32_t kAppending = 1 | OpenMode::kAppend;

struct Hosts {
    explicit Hosts(size_t metads = 1) : cluster(1, metads) {
        for (TestClient* one : {&a, &b, &c}) one->start();
        ino = a.written("f", pattern(1, 100));
        cluster.run_for(kSecond);
    }
    uint64_t requests(const Task& work) const {
        const uint64_t before = cluster.traffic.to_metads();
        work();
        return cluster.traffic.to_metads() - before;
    }
    Bytes cat(TestClient& host, uint64_t offset = 0) const {
        const HandleId file = host.open(ino, 0)->handle;
        Bytes bytes = *host.read(file, offset, 100);
        REQUIRE(host.close(file).is_ok());
        return bytes;
    }
    static void put(TestClient& host, HandleId file, uint64_t offset, uint64_t seed) {
        REQUIRE(host.write(file, offset, pattern(seed, 100)).is_ok());
    }
    static void unlink(TestClient& host) {
        REQUIRE(
            host.status([&](auto done) { host.vfs->unlink({}, kRootInode, "f", done); }).is_ok());
    }
    metad::LeaseTable& table() { return cluster.leading().service().leader()->clients.leases; }

    Cluster cluster;
    TestClient a{cluster, 1}, b{cluster, 2}, c{cluster, 3};
    InodeId ino;
};

// Client a holds chunks 0 and 1, and b holds the rest. Both have buffered a write.
struct Split : Hosts {
    static constexpr uint64_t kFar = 2 * kChunkSize;

    explicit Split(size_t metads = 1)
        : Hosts(metads), low(a.open(ino)->handle), high(b.open(ino)->handle) {
        put(b, high, kFar, 2);
        put(a, low, 0, 3);
        put(b, high, kFar + 100, 4);
        REQUIRE(table().count() == 2);
    }

    HandleId low, high;
};

TEST_CASE("a writer keeps buffering beside a reader, who sees each write") {
    Hosts t;
    const HandleId log = t.a.open(t.ino, kAppending)->handle;
    const HandleId reader = t.b.open(t.ino, 0)->handle;
    Hosts::put(t.a, log, 0, 1);
    for (uint64_t line = 2; line < 60; ++line) {
        CHECK(t.requests([&] { Hosts::put(t.a, log, 0, line); }) == 0);
        CHECK(*t.b.read(reader, line * 100, 200) == pattern(line, 100));
    }
    for (int i = 0; i < 8; ++i) REQUIRE(t.b.read(reader, 0, 100).is_ok());
    t.cluster.run_for(kSecond);
    CHECK(t.requests([&] { CHECK(*t.b.read(reader, 0, 100) == pattern(1, 100)); }) == 0);
}

TEST_CASE("a partitioned client's appends to a shared log follow those of the others") {
    Hosts t;
    const HandleId first = t.a.open(t.ino, kAppending)->handle;
    const HandleId second = t.b.open(t.ino, kAppending)->handle;
    Bytes lines;
    SUBCASE("inline") { lines = pattern(2, 100); }
    SUBCASE("in a chunk") { lines = pattern(2, 50'000); }
    REQUIRE(t.a.write(first, 0, lines).is_ok());
    t.a.cut_off();
    Hosts::put(t.b, second, 0, 3);
    t.a.join_again();
    REQUIRE(t.a.fsync(first).is_ok());
    CHECK(t.cat(t.c, 100) == pattern(3, 100));
    CHECK(*t.c.read(t.c.open(t.ino, 0)->handle, 200, 100'000) == lines);
    Hosts::put(t.a, first, 0, 4);
    CHECK(t.cluster.run_until([&] { return t.table().count() == 0; }, 4 * kSecond));
}

TEST_CASE("a busy writer delays another one for a bounded turn") {
    Hosts t;
    const HandleId first = t.a.open(t.ino, kAppending)->handle;
    const HandleId second = t.b.open(t.ino, kAppending)->handle;
    t.cluster.traffic.meta.delay_once = 50 * kMillisecond;
    Hosts::put(t.a, first, 0, 2);
    const Nanos start = t.cluster.now();
    const auto other = begin<uint64_t>([&](auto done) {
        t.b.vfs->write({}, second, 0, Buffer::copy_of(View(pattern(3, 100))), done);
    });
    while (!other->has_value() && t.cluster.now() - start < kSecond) {
        Hosts::put(t.a, first, 0, 2);
        t.cluster.run_for(kMillisecond);
    }
    CHECK(t.cluster.now() - start >= 100 * kMillisecond);
    CHECK(t.cluster.now() - start < 300 * kMillisecond);
}

TEST_CASE("readers share a lease that survives close and ends at a change") {
    Hosts t;
    const auto read_both = [&](const Bytes& expected) {
        CHECK(t.cat(t.b) == expected);
        CHECK(t.cat(t.c) == expected);
    };
    read_both(pattern(1, 100));
    t.cluster.run_for(10 * kSecond);
    CHECK(t.requests([&] { read_both(pattern(1, 100)); }) == 0);
    SUBCASE("a write") {
        Hosts::put(t.a, t.a.open(t.ino)->handle, 0, 2);
        read_both(pattern(2, 100));
    }
    SUBCASE("a truncation by one of the readers") {
        REQUIRE(t.b.truncate(t.ino, 0).is_ok());
        read_both({});
    }
    SUBCASE("an unlink by one of the readers") {
        Hosts::unlink(t.b);
        CHECK(t.cluster.run_until([&] { return !t.cluster.is_open(t.ino); }, kSecond));
    }
    SUBCASE("an unlink after a reopen that the leader has not seen") {
        const HandleId file = t.b.open(t.ino, 0)->handle;
        Hosts::unlink(t.a);
        t.cluster.run_for(20 * kSecond);
        CHECK(t.b.getattr(t.ino, file)->nlink == 0);
        CHECK(*t.b.read(file, 0, 100) == pattern(1, 100));
    }
}

TEST_CASE("a cached lease ends with its leader, and those of open files go on") {
    Hosts t(3);
    t.cat(t.a);
    const HandleId one = t.b.open(t.ino, 0)->handle, two = t.c.open(t.ino, 0)->handle;
    t.cluster.change_leader();
    REQUIRE(t.c.lookup("f").is_ok());
    CHECK(t.requests([&] {
        CHECK(t.b.read(one, 0, 100).is_ok());
        CHECK(t.c.read(two, 0, 100).is_ok());
    }) == 0);
    Hosts::put(t.b, t.b.open(t.ino)->handle, 0, 2);
    CHECK(t.cat(t.a) == pattern(2, 100));
    CHECK(*t.c.read(two, 0, 100) == pattern(2, 100));
}

TEST_CASE("a recall costs one request per holder") {
    const auto cost = [](size_t holders) {
        Hosts t;
        std::vector<std::unique_ptr<TestClient>> readers;
        for (size_t i = 0; i < holders; ++i) {
            readers.push_back(std::make_unique<TestClient>(t.cluster, 10 + i));
            readers.back()->start();
            t.cat(*readers.back());
        }
        CHECK(t.table().count() == holders);
        const uint64_t requests = t.requests([&] { REQUIRE(t.a.open(t.ino).is_ok()); });
        CHECK(t.table().count() == 1);
        return requests;
    };
    CHECK(cost(10) == 11);
    CHECK(cost(100) == 101);
}

TEST_CASE("a log that is reopened for each line keeps its lease") {
    Hosts t;
    ClientOptions options;
    options.deferred = [] { return Deferred{true, true, true}; };
    TestClient logger(t.cluster, 4, options);
    logger.start();
    const uint64_t requests = t.requests([&] {
        for (uint64_t line = 1; line <= 200; ++line) {
            const HandleId log = logger.open(t.ino, kAppending)->handle;
            Hosts::put(logger, log, 0, line);
            REQUIRE(logger.close(log).is_ok());
        }
    });
    CHECK(requests < 20);
    CHECK(t.cluster.run_until([&] { return t.cluster.committed(t.ino).size == 20'100; }, kSecond));
}

TEST_CASE("writers of different chunks work in parallel and see each other") {
    Split t;
    CHECK(t.requests([&] {
        Hosts::put(t.a, t.low, kChunkSize, 5);
        Hosts::put(t.b, t.high, Split::kFar + 200, 6);
    }) == 0);
    SUBCASE("stat") {
        for (TestClient* host : {&t.a, &t.b, &t.c})
            CHECK(host->getattr(t.ino)->size == Split::kFar + 300);
        CHECK(t.table().count() == 2);
    }
    SUBCASE("stat waits for the slowest writer") {
        t.b.cut_off();
        const auto attr = begin<Attr>([&](auto done) { t.c.vfs->getattr({}, t.ino, 0, done); });
        t.cluster.run_for(100 * kMillisecond);
        t.b.join_again();
        REQUIRE(t.c.turn([&] { return attr->has_value(); }));
        CHECK(attr->value()->size == Split::kFar + 300);
    }
    SUBCASE("read") {
        CHECK(*t.a.read(t.low, Split::kFar + 200, 100) == pattern(6, 100));
        CHECK(*t.b.read(t.high, kChunkSize, 100) == pattern(5, 100));
    }
    SUBCASE("a write into the other's chunk") {
        Hosts::put(t.b, t.high, 0, 7);
        CHECK(*t.a.read(t.low, 0, 100) == pattern(7, 100));
    }
    SUBCASE("append") {
        Hosts::put(t.a, t.a.open(t.ino, kAppending)->handle, 0, 7);
        CHECK(t.cat(t.c, Split::kFar + 300) == pattern(7, 100));
    }
    SUBCASE("truncate") {
        REQUIRE(t.a.truncate(t.ino, 100, t.low).is_ok());
        CHECK(t.b.getattr(t.ino)->size == 100);
    }
    CHECK(t.b.fsync(t.high).is_ok());
    const FileTime mtime(t.cluster.committed(t.ino).mtime);
    CHECK(t.a.fsync(t.low).is_ok());
    CHECK(FileTime(t.cluster.committed(t.ino).mtime) >= mtime);
}

TEST_CASE("uncommitted growth survives another writer's new chunk") {
    Split t;
    const Bytes piece = pattern(5, 1 << 20);
    const uint64_t offset = Split::kFar + piece.size();
    REQUIRE(t.b.write(t.high, offset, piece).is_ok());
    t.cluster.run_for(90 * kMillisecond);
    REQUIRE(t.cluster.committed(t.ino).size < offset);
    SUBCASE("below the end") { Hosts::put(t.a, t.low, kChunkSize, 6); }
    SUBCASE("beyond the end") {
        const HandleId third = t.c.open(t.ino)->handle;
        Hosts::put(t.c, third, 5 * kChunkSize, 6);
        CHECK(t.c.fsync(third).is_ok());
    }
    CHECK(t.a.fsync(t.low).is_ok());
    CHECK(t.b.fsync(t.high).is_ok());
    CHECK(t.cat(t.c, offset) == Bytes(piece.begin(), piece.begin() + 100));
}

TEST_CASE("partial leases survive a change of leader") {
    Split t(3);
    t.cluster.change_leader();
    CHECK(t.c.getattr(t.ino)->size == Split::kFar + 200);
    CHECK(t.table().count() == 2);
    CHECK(t.cat(t.c) == pattern(3, 100));
    CHECK(t.a.vfs->status().sessions_lost + t.b.vfs->status().sessions_lost == 0);
}

TEST_CASE("a database's writes to a shared file are committed at once, until the sharing ends") {
    Hosts t;
    const HandleId guard = t.a.create("guard")->handle, data = t.a.open(t.ino)->handle;
    HandleId other = 0;
    SUBCASE("the other host opens it") { other = t.b.open(t.ino)->handle; }
    SUBCASE("the other host loses a race to create it") { other = t.b.create("f")->handle; }
    REQUIRE(t.a.wait<Lock>([&](auto done) {
                   t.a.vfs->lock({}, guard, {1, LockType::write}, LockWish::once, done);
               })
                .is_ok());
    Hosts::put(t.a, data, 100, 2);
    CHECK(t.cluster.committed(t.ino).size == 200);
    REQUIRE(t.b.close(other).is_ok());
    t.cluster.run_for(2 * kSecond);
    Hosts::put(t.a, data, 0, 3);
    Hosts::put(t.a, data, 0, 4);
    CHECK(t.requests([&] { Hosts::put(t.a, data, 0, 5); }) == 0);
}

}  // namespace
}  // namespace lumeofs::client_test

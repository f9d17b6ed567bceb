// SPDX-License-Identifier: Apache-2.0
// Holes, and reserved space.
#include <doctest/doctest.h>

#include "tests/unit/client/fixture.h"

namespace lumeofs::client_test {
namespace {

// A file block by block. Its work lies around the end of its first chunk.
struct BlockModel {
    static constexpr uint64_t kSpan = 60 * kBlockSize, kBase = kChunkSize - kSpan / 2;
    static uint64_t up(uint64_t at) { return (at + kBlockSize - 1) / kBlockSize; }

    void fallocate(uint32_t mode, uint64_t from, uint64_t to) {
        if (mode > kFallocateKeepSize && up(from) < to / kBlockSize)
            has_data.erase(has_data.lower_bound(up(from)), has_data.lower_bound(to / kBlockSize));
        if ((mode & kFallocatePunchHole) != 0) return;
        for (uint64_t block = from / kBlockSize; block < up(to); ++block)
            has_data.try_emplace(block, false);
        if ((mode & kFallocateKeepSize) == 0) size = std::max(size, to);
    }
    void change(TestClient& client, const Opened& file, Prng& random) {
        const uint64_t from = kBase + random.below(kSpan), to = from + random.between(1, kSpan / 3);
        const auto mode =
            static_cast<uint32_t>(random.below(2) + random.below(2) * kFallocateZeroRange);
        const uint64_t what = random.below(7);
        if (what < 2) {
            REQUIRE(client.write(file.handle, from, pattern(from, to - from)).is_ok());
            for (uint64_t block = from / kBlockSize; block < up(to); ++block)
                has_data[block] = true;
            size = std::max(size, to);
        } else if (what < 6) {
            const uint32_t how =
                what < 4 && to < size ? kFallocatePunchHole | kFallocateKeepSize : mode;
            REQUIRE(client.punch(file.handle, how, from, to - from).is_ok());
            fallocate(how, from, to);
        } else {
            const uint64_t end = random.chance(1, 3) ? size : from;
            REQUIRE(client.truncate(file.attr.ino, end).is_ok());
            if (end <= std::exchange(size, end))
                has_data.erase(has_data.lower_bound(up(end)), has_data.end());
        }
    }

    std::map<uint64_t, bool> has_data;  // of those that take space
    uint64_t size = 0;
};

TEST_CASE("st_blocks and holes are true to the block") {
    Cluster cluster;
    TestClient a(cluster), b(cluster, 8);
    a.start();
    b.start();
    const InodeId ino = a.written("f", {});
    BlockModel model;
    Prng random(1);
    for (int step = 0; step < 600; ++step) {
        CAPTURE(step);
        TestClient& client = random.chance(1, 2) ? a : b;
        const Opened file = *client.open(ino);
        do model.change(client, file, random);
        while (random.chance(1, 2));
        const uint64_t block = (model.kBase + random.below(model.kSpan)) / kBlockSize;
        const auto data = client.seek(file.handle, block * kBlockSize, Seek::data);
        REQUIRE((data && *data == block * kBlockSize) ==
                (model.has_data.contains(block) && model.has_data[block]));
        REQUIRE(client.close(file.handle).is_ok());
        REQUIRE(cluster.committed(ino).size == model.size);
        REQUIRE(cluster.committed(ino).allocated == model.has_data.size() * kBlockSize);
    }
}

TEST_CASE("a reserved range takes writes when all disks are full (I14)") {
    constexpr uint64_t kMiB = 1 << 20;
    Cluster cluster;
    TestClient client(cluster);
    client.start();
    const HandleId file = client.open(client.written("f", pattern(1, 100)))->handle;
    uint32_t mode = 0;
    SUBCASE("within the file") {}
    SUBCASE("behind its end") { mode = kFallocateKeepSize; }
    REQUIRE(client.punch(file, mode, 0, kMiB).is_ok());
    cluster.kill_chunkd(0);  // it gets the rest by a repair
    REQUIRE(client.punch(file, mode, 0, 8 * kMiB).is_ok());
    cluster.start_chunkd(0);
    cluster.run_for(30 * kSecond);
    const HandleId other = client.create("other")->handle;
    REQUIRE(client.punch(other, 0, 0, kMiB).is_ok());
    cluster.kill_chunkd(1);
    REQUIRE(client.write(file, 100, {1}).is_ok());
    REQUIRE(client.fsync(file).is_ok());
    cluster.fill_chunkds();
    uint64_t end = kMiB;
    while (client.punch(other, 0, end, kMiB / 8).is_ok()) end += kMiB / 8;
    CHECK(client.punch(other, 0, end, kMiB).code() == Errc::nospc);
    CHECK(client.close(other).is_ok());
    REQUIRE(client.write(file, 100, pattern(2, 8 * kMiB - 100)).is_ok());
    CHECK(client.fsync(file).is_ok());
    CHECK(*client.read(file, 0, 100) == pattern(1, 100));
}

TEST_CASE("a reservation that two members had when its client died reaches the third [60]") {
    constexpr uint64_t kBytes = 8 << 20;
    Cluster cluster;
    TestClient dying(cluster), next(cluster, 8);
    dying.start();
    next.start();
    const InodeId ino = dying.written("f", pattern(1, 10'000));
    REQUIRE(dying.truncate(ino, kBytes).is_ok());
    const auto members = cluster.chunks(ino).at(0).members;
    cluster.kill_chunkd(members[2] - Cluster::chunkd_id(0));
    const auto answered = std::make_shared<bool>();
    dying.vfs->fallocate(
        {}, dying.open(ino)->handle, 0, 0, kBytes, [=](const Status&) { *answered = true; });
    cluster.run_for(20 * kMillisecond);
    REQUIRE(!*answered);
    dying.vfs.reset();
    cluster.start_chunkd(members[2] - Cluster::chunkd_id(0));
    cluster.run_for(60 * kSecond);
    const HandleId file = next.open(ino)->handle;
    cluster.kill_chunkd(members[0] - Cluster::chunkd_id(0));
    REQUIRE(next.write(file, 0, {1}).is_ok());
    REQUIRE(next.fsync(file).is_ok());
    cluster.fill_chunkds();
    REQUIRE(next.write(file, 0, pattern(2, kBytes)).is_ok());
    CHECK(next.fsync(file).is_ok());
}

TEST_CASE("space behind the end counts, and serves a later opener of a full cluster") {
    Cluster cluster;
    TestClient client(cluster);
    client.start();
    const Opened file = *client.create("f");
    for (uint64_t at : {uint64_t{0}, 20 * kChunkSize})
        REQUIRE(client.punch(file.handle, kFallocateKeepSize, at, 8192).is_ok());
    REQUIRE(client.close(file.handle).is_ok());
    CHECK(client.getattr(file.attr.ino)->allocated == 2 * 8192);
    cluster.fill_chunkds();
    cluster.run_for(5 * kSecond);
    const HandleId later = client.open(file.attr.ino)->handle;
    for (uint64_t at : {uint64_t{0}, 20 * kChunkSize}) {
        CHECK(client.punch(later, kFallocatePunchHole | kFallocateKeepSize, kChunkSize, 1).is_ok());
        REQUIRE(client.write(later, at, pattern(1, 8192)).is_ok());
        CHECK(client.fsync(later).is_ok());
    }
}

TEST_CASE("a reservation asks for holes only once its chunk has been written") {
    constexpr uint64_t kLength = 5 * kBlockSize;
    Cluster cluster;
    TestClient a(cluster);
    a.start();
    const Opened file = *a.create("f");
    REQUIRE(a.punch(file.handle, kFallocateKeepSize, 0, kLength).is_ok());
    CHECK(cluster.traffic.extent_queries == 0);
    REQUIRE(a.write(file.handle, 0, pattern(1, kLength - 100)).is_ok());
    REQUIRE(a.punch(file.handle, kFallocateKeepSize, 0, 2 * kLength).is_ok());
    CHECK(cluster.traffic.extent_queries == 1);
    CHECK(*a.read(file.handle, 0, 2 * kLength) == pattern(1, kLength - 100));
    CHECK(cluster.committed(file.attr.ino).allocated == 2 * kLength);
}

TEST_CASE("a hole takes as long however large it is") {
    Cluster cluster;
    TestClient client(cluster);
    client.start();
    auto file = client.create("f");
    const uint64_t far = (uint64_t{1} << 57) + 5;
    REQUIRE(client.write(file->handle, 0, pattern(1, 100'000)).is_ok());
    REQUIRE(client.write(file->handle, far, pattern(2, 10)).is_ok());
    const uint64_t before = cluster.traffic.mutations;
    CHECK(client.punch(file->handle, kFallocatePunchHole | kFallocateKeepSize, 0, far - 1).is_ok());
    CHECK(cluster.traffic.mutations - before < 10);
    CHECK(*client.read(file->handle, 0, 100) == Bytes(100));
    CHECK(*client.read(file->handle, far, 10) == pattern(2, 10));
}

TEST_CASE("a hole that waits for the lease when the session ends is an error") {
    Cluster cluster;
    TestClient client(cluster), other(cluster, 8);
    client.start();
    other.start();
    const InodeId ino = client.written("f", pattern(1, 100));
    const auto mine = client.open(ino), theirs = other.open(ino);  // nobody has a lasting lease
    cluster.traffic.meta.delay_once = 2 * kSecond;
    const uint32_t punch = kFallocatePunchHole | kFallocateKeepSize;
    auto punched = begin<bool>([&](const Done<bool>& done) {
        client.vfs->fallocate({}, mine->handle, punch, 0, 50, [done](const Status& status) {
            status.is_ok() ? done(true) : done(status);
        });
    });
    cluster.run_for(10 * kMillisecond);
    REQUIRE(!punched->has_value());
    client.lose_session();
    REQUIRE(cluster.run_until([&] { return punched->has_value(); }));
    CHECK((*punched)->code() == Errc::io);
}

TEST_CASE("a file that is made longer keeps what another client has appended meanwhile") {
    for (uint64_t seed = 1; seed <= 10; ++seed) {
        CAPTURE(seed);
        Cluster cluster(seed);
        TestClient client(cluster, seed), other(cluster, seed + 100);
        client.start();
        other.start();
        const InodeId ino = client.written("f", pattern(1, 10'000));
        const auto mine = client.open(ino), theirs = other.open(ino);
        cluster.traffic.meta.delay_max_us = 5'000;
        std::optional<Status> grown;
        client.vfs->fallocate(
            {}, mine->handle, 0, 0, 200'000, [&](const Status& status) { grown = status; });
        REQUIRE(other.write(theirs->handle, 300'000, pattern(2, 1'000)).is_ok());
        REQUIRE(other.fsync(theirs->handle).is_ok());
        REQUIRE(cluster.run_until([&] { return grown.has_value(); }));
        CHECK(grown->is_ok());
        CHECK(other.getattr(ino)->size == 301'000);
    }
}

}  // namespace
}  // namespace lumeofs::client_test

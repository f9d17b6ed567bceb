// SPDX-License-Identifier: Apache-2.0
// copy_file_range shares chunks, and writers get copies: clients, metads and chunkds together.
#include <doctest/doctest.h>

#include "tests/unit/client/fixture.h"

namespace lumeofs::client_test {
namespace {

// A file and its clone, both open. It is larger than the space that a store allocates ahead.
struct Twins {
    static constexpr uint64_t kSize = (12 << 20) + 123;

    explicit Twins(size_t metads = 1) : cluster(1, metads), client(cluster) {
        client.start();
        a = *client.create("a");
        b = *client.create("b");
        REQUIRE(client.write(a.handle, 0, bytes).is_ok());
        REQUIRE(*client.wait<uint64_t>(copy(a, b)) == kSize);
        REQUIRE(chunk_of(a).chunk == chunk_of(b).chunk);
    }
    std::function<void(Done<uint64_t>)> copy(const Opened& from, const Opened& to) {
        return [=, this](Done<uint64_t> done) {
            client.vfs->copy_file_range({}, from.handle, 0, to.handle, 0, kSize, done);
        };
    }
    wire::ChunkGrantT chunk_of(const Opened& file) { return cluster.chunks(file.attr.ino).at(0); }
    Bytes all_of(const Opened& file) { return *client.read(file.handle, 0, 2 * kSize); }
    // Returns `bytes` as they are with this write.
    Bytes write(const Opened& file, uint64_t offset) {
        const Bytes little = pattern(offset, 100);
        REQUIRE(client.write(file.handle, offset, little).is_ok());
        Bytes after = bytes;
        std::ranges::copy(little, after.begin() + static_cast<ptrdiff_t>(offset));
        return after;
    }

    Cluster cluster;
    TestClient client;
    Opened a, b;
    Bytes bytes = pattern(1, kSize);
};

TEST_CASE("clones: a write to either side leaves the other alone") {
    Twins t;
    CHECK(t.client.vfs->status().bytes_shared == Twins::kSize);
    const uint64_t shared = t.chunk_of(t.a).chunk;
    const Bytes new_a = t.write(t.a, 5'000);  // it had the right to write before the clone
    REQUIRE(t.client.fsync(t.a.handle).is_ok());
    CHECK(t.chunk_of(t.a).chunk != shared);
    CHECK(t.chunk_of(t.a).origin == 0);
    CHECK(t.all_of(t.b) == t.bytes);
    const Bytes new_b = t.write(t.b, 3 << 20);
    REQUIRE(t.client.fsync(t.b.handle).is_ok());
    CHECK(t.chunk_of(t.b).chunk == shared);  // it was alone again
    CHECK(t.all_of(t.a) == new_a);
    CHECK(t.all_of(t.b) == new_b);
}

TEST_CASE("clones: writes that wait for the same copy go on together") {
    Twins t;
    const Nanos began = t.cluster.now();
    for (uint64_t mib = 0; mib < 4; ++mib) t.write(t.a, mib << 20);
    REQUIRE(t.client.fsync(t.a.handle).is_ok());
    CHECK(t.cluster.now() - began < kSecond / 2);
}

TEST_CASE("clones: behind a cut there are zeros and a hole, also when the file grows again") {
    Twins t;
    REQUIRE(t.client.truncate(t.b.attr.ino, 5'000).is_ok());
    REQUIRE(t.client.truncate(t.b.attr.ino, Twins::kSize).is_ok());
    Bytes expected(t.bytes.begin(), t.bytes.begin() + 5'000);
    expected.resize(Twins::kSize);
    for (int round = 0; round < 2; ++round) {
        CHECK(t.all_of(t.b) == expected);
        CHECK(*t.client.seek(t.b.handle, 0, Seek::hole) == 2 * kBlockSize);
        CHECK(t.client.seek(t.b.handle, 2 * kBlockSize, Seek::data).code() == Errc::nxio);
        CHECK(t.client.getattr(t.b.attr.ino)->allocated == 2 * kBlockSize);
        // The second round reads a copy.
        REQUIRE(t.client.write(t.b.handle, 0, {expected[0]}).is_ok());
        REQUIRE(t.client.fsync(t.b.handle).is_ok());
    }
    CHECK(t.all_of(t.a) == t.bytes);
}

TEST_CASE("clones: a copy keeps holes and reserved space") {
    Twins t;
    constexpr uint64_t kHole = 1 << 20;
    REQUIRE(t.client.punch(t.b.handle, kFallocatePunchHole | kFallocateKeepSize, 0, kHole).is_ok());
    REQUIRE(t.client.punch(t.b.handle, kFallocateZeroRange, 2 * kHole, kHole).is_ok());
    CHECK(t.all_of(t.a) == t.bytes);
    const uint64_t allocated = t.client.getattr(t.b.attr.ino)->allocated;
    REQUIRE(*t.client.wait<uint64_t>(t.copy(t.b, t.a)) == Twins::kSize);
    t.write(t.a, 5 * kHole);
    REQUIRE(t.client.fsync(t.a.handle).is_ok());
    CHECK(t.client.getattr(t.a.attr.ino)->allocated == allocated);
    CHECK(*t.client.seek(t.a.handle, 0, Seek::data) == kHole);
    CHECK(*t.client.seek(t.a.handle, kHole, Seek::hole) == 2 * kHole);
}

TEST_CASE("clones: two in opposite directions do not wait for each other") {
    Twins t;
    t.write(t.a, 0);
    t.write(t.b, 1);
    const auto there = begin<uint64_t>(t.copy(t.a, t.b)), back = begin<uint64_t>(t.copy(t.b, t.a));
    REQUIRE(t.cluster.run_until([&] { return *there && *back; }, kSecond));
    CHECK(t.all_of(t.a) == t.all_of(t.b));
}

TEST_CASE("clones: without room for the copy the write fails, and the file still reads right") {
    Twins t;
    // Units with a hole are not shared on the disks.
    for (uint64_t at = kBlockSize; at < Twins::kSize; at += 4 * kBlockSize) {
        const uint32_t hole = kFallocatePunchHole | kFallocateKeepSize;
        REQUIRE(t.client.punch(t.a.handle, hole, at, kBlockSize).is_ok());
    }
    t.bytes = t.all_of(t.a);
    REQUIRE(*t.client.wait<uint64_t>(t.copy(t.a, t.b)) == Twins::kSize);
    t.cluster.fill_chunkds();  // metad does not know yet
    t.write(t.b, 0);
    CHECK(t.client.fsync(t.b.handle).code() == Errc::nospc);
    REQUIRE(t.chunk_of(t.b).origin == t.chunk_of(t.a).chunk);
    REQUIRE(t.client.truncate(t.a.attr.ino, 0).is_ok());  // the origin is the last reference
    t.cluster.run_for(10 * kSecond);
    CHECK(t.all_of(t.b) == t.bytes);
    CHECK(*t.client.seek(t.b.handle, 0, Seek::hole) == kBlockSize);
    t.cluster.empty_disks();
    t.cluster.run_for(5 * kSecond);
    const Bytes after = t.write(t.b, 7);
    CHECK(t.client.fsync(t.b.handle).is_ok());
    CHECK(t.all_of(t.b) == after);
}

TEST_CASE("clones: each daemon may die while the copy is made") {
    for (size_t victim = 0; victim <= Cluster::kChunkds; ++victim) {
        CAPTURE(victim);
        Twins t(3);
        const Bytes after = t.write(t.b, 1 << 20);
        std::optional<Status> synced;
        t.client.vfs->fsync({}, t.b.handle, false, [&](const Status& status) { synced = status; });
        while (t.chunk_of(t.b).origin == 0 && !synced) t.cluster.run_for(100 * kMicrosecond);
        REQUIRE_FALSE(synced);
        victim < Cluster::kChunkds ? t.cluster.kill_chunkd(victim) : t.cluster.change_leader();
        REQUIRE(t.cluster.run_until([&] { return synced.has_value(); }, 15 * kSecond));
        CHECK(synced->is_ok());
        CHECK(t.all_of(t.b) == after);
        CHECK(t.all_of(t.a) == t.bytes);
    }
}

}  // namespace
}  // namespace lumeofs::client_test

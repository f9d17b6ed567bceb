// SPDX-License-Identifier: Apache-2.0
// Seeks keep the holes of a file under its lease.
#include "tests/unit/client/fixture.h"

namespace lumeofs::client_test {
namespace {

struct Seekers {
    Seekers() {
        a.start();
        b.start();
        cluster.network.inspect = [this, count = cluster.network.inspect](
                                      sim::ProcessId from, sim::ProcessId to, Frame& frame) {
            if (frame.kind == FrameKind::request && Method{frame.method} == Method::chunk_extents)
                ++to_chunkds;
            return count(from, to, frame);
        };
    }
    uint64_t requests() const { return to_chunkds + cluster.traffic.to_metads(); }

    uint64_t to_chunkds = 0;
    Cluster cluster;
    TestClient a{cluster, 1}, b{cluster, 2};
};

TEST_CASE_FIXTURE(Seekers, "holes: a repeated search of a cached file needs no request") {
    for (const uint64_t size : {100u, 144'000u, 3'000'000u}) {
        const InodeId ino = a.written(std::to_string(size), pattern(1, size));
        const auto requests_of_grep = [&] {
            cluster.run_for(kSecond);
            const uint64_t before = requests();
            const HandleId file = b.open(ino, 0)->handle;
            REQUIRE(b.read(file, 0, size / 4));
            CHECK(*b.seek(file, size / 4, Seek::hole) == size);
            REQUIRE(b.close(file).is_ok());
            return requests() - before;
        };
        CHECK(requests_of_grep() <= 3);
        CHECK(requests_of_grep() == 0);
    }
}

TEST_CASE_FIXTURE(Seekers, "holes: a walk through a file gets many extents per request") {
    constexpr uint64_t kExtents = 100, kDistance = 128 << 10;
    uint64_t start = 0;
    SUBCASE("the lease brings the layout") {}
    SUBCASE("a large file") { start = 5'000 * kChunkSize - 50 * kDistance; }
    const Opened image = *a.create("image");
    for (uint64_t n = 0; n < kExtents; ++n)
        REQUIRE(a.write(image.handle, start + n * kDistance, Bytes(kBlockSize, 1)));
    REQUIRE(a.close(image.handle).is_ok());
    cluster.run_for(kSecond);
    const HandleId file = b.open(image.attr.ino, 0)->handle;
    for (const uint64_t allowed : {5u, 0u}) {
        const uint64_t before = requests();
        uint64_t at = 0;
        for (uint64_t n = 0; n < kExtents; ++n) {
            REQUIRE(*b.seek(file, at, Seek::data) == start + n * kDistance);
            at = start + n * kDistance + kBlockSize;
            REQUIRE(*b.seek(file, start + n * kDistance, Seek::hole) == at);
        }
        CHECK(b.seek(file, at, Seek::data).code() == Errc::nxio);
        CHECK(requests() - before <= allowed);
    }
}

TEST_CASE_FIXTURE(Seekers, "holes: seeks follow the changes of this mount and of another") {
    constexpr uint64_t kFirst = kChunkSize - 8 * kBlockSize, kBlocks = 16, kSeed = 1;
    constexpr uint64_t kSize = kFirst + kBlocks * kBlockSize;
    CAPTURE(kSeed);
    Prng random(kSeed);
    const InodeId ino = a.written("file", Bytes(2 * kBlockSize, 1));
    const HandleId here = a.open(ino)->handle, there = b.open(ino)->handle;
    REQUIRE(a.truncate(ino, kSize, here));
    std::set<uint64_t> data;
    for (int step = 0; step < 200; ++step) {
        CAPTURE(step);
        const bool is_own = random.below(4) != 0;
        TestClient& mount = is_own ? a : b;
        const HandleId file = is_own ? here : there;
        const uint64_t block = kFirst + random.below(kBlocks) * kBlockSize, kind = random.below(8);
        // Its answers may arrive after the change.
        const auto racing = begin<uint64_t>(
            [&](auto done) { a.vfs->lseek({}, here, kFirst - kBlockSize, Seek::data, done); });
        if (kind == 0) {
            REQUIRE(mount.truncate(ino, block, file));
            REQUIRE(mount.truncate(ino, kSize, file));
            data.erase(data.lower_bound(block), data.end());
        } else if (kind < 3) {
            const uint32_t mode = kFallocatePunchHole | kFallocateKeepSize;
            REQUIRE(mount.punch(file, mode, block, kBlockSize).is_ok());
            data.erase(block);
        } else {
            REQUIRE(mount.write(file, block, Bytes(kBlockSize, 1)));
            data.insert(block);
        }
        REQUIRE(a.turn([&] { return racing->has_value(); }));
        for (uint64_t at = kFirst; at < kSize; at += kBlockSize) {
            uint64_t hole = at;
            while (data.contains(hole)) hole += kBlockSize;
            REQUIRE(*a.seek(here, at, Seek::hole) == hole);
            const Result<uint64_t> found = a.seek(here, at, Seek::data);
            const auto next = data.lower_bound(at);
            REQUIRE(found.code() == (next == data.end() ? Errc::nxio : Errc::ok));
            if (found) REQUIRE(*found == *next);
            REQUIRE(a.read(here, at, 1));  // which takes the lease again
        }
    }
}

}  // namespace
}  // namespace lumeofs::client_test

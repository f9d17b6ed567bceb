// SPDX-License-Identifier: Apache-2.0
// Holes count towards no quota, and a write that fills one does (I22).
//
// It sees the planted bug client.room_without_commit.
#include "client/coherence/quotas.h"
#include "common/base/prng.h"
#include "tests/unit/snapshots/fixture.h"

namespace lumeofs::client_test {
namespace {

struct SparseCluster : SnapshotCluster {
    static constexpr uint64_t kTiB = uint64_t{1} << 40, kMebibyte = 1 << 20;

    void limit(uint64_t bytes) {
        const Json quota = {{"path", "/top"}, {"limit_bytes", std::to_string(bytes)}};
        REQUIRE(cluster.admin({"PUT", "/quotas", quota}).is_ok());
    }
    uint64_t used() {
        REQUIRE(a.sync_all().is_ok());
        REQUIRE(state().check_invariants() == std::vector<std::string>());
        return state().quota_status(top, 0).used.bytes;
    }
    Errc write_block(const Opened& file, uint64_t block, uint64_t bytes = kBlockSize) {
        return a.write(file.handle, block * kBlockSize, pattern(block, bytes)).code();
    }

    const InodeId top = a.ino("/top");
};

TEST_CASE_FIXTURE(SparseCluster,
                  "holes: a write into one is charged, and refused before it is taken") {
    limit(10 * kBlockSize);
    const Opened file = *a.create_in(top, "f");
    SUBCASE("inside the file") { REQUIRE(a.truncate(file.attr.ino, kTiB, file.handle).is_ok()); }
    SUBCASE("beyond its end") {}
    CHECK(used() == 0);
    const uint64_t stride = kChunkSize / kBlockSize / 3;
    for (uint64_t i = 1; i <= 10; ++i) REQUIRE(write_block(file, i * stride, 1) == Errc::ok);
    CHECK(write_block(file, 11 * stride) == Errc::dquot);
    CHECK(write_block(file, stride + 1) == Errc::dquot);
    for (uint64_t i = 1; i < 10; ++i) CHECK(write_block(file, i * stride) == Errc::ok);
    CHECK(a.fsync(file.handle).is_ok());
    CHECK(used() == 10 * kBlockSize);
    CHECK(*a.read(file.handle, stride * kBlockSize, kBlockSize) == pattern(stride, kBlockSize));
    REQUIRE(
        a.punch(file.handle, kFallocatePunchHole | kFallocateKeepSize, 0, 2 * stride * kBlockSize)
            .is_ok());
    CHECK(used() == 9 * kBlockSize);
    CHECK(write_block(file, 1) == Errc::ok);
}

TEST_CASE_FIXTURE(SparseCluster, "holes: reserved blocks of a sparse file need no further room") {
    limit(10 * kBlockSize);
    const Opened file = *a.create_in(top, "f");
    REQUIRE(a.truncate(file.attr.ino, kTiB, file.handle).is_ok());
    CHECK(a.punch(file.handle, 0, kChunkSize, 11 * kBlockSize).code() == Errc::dquot);
    CHECK(a.punch(file.handle, 0, kChunkSize, 6 * kBlockSize).is_ok());
    CHECK(a.punch(file.handle, 0, kChunkSize, 10 * kBlockSize).is_ok());
    CHECK(a.write(file.handle, kChunkSize, pattern(1, 10 * kBlockSize)).is_ok());
    CHECK(write_block(file, 0) == Errc::dquot);
    CHECK(used() == 10 * kBlockSize);
}

TEST_CASE_FIXTURE(SparseCluster, "holes: one mount is refused exactly where a model is") {
    constexpr uint64_t kBlocks = 40;
    limit(kBlocks * kBlockSize);
    const Opened file = *a.create_in(top, "f");
    Prng random(7);
    std::set<uint64_t> taken;
    for (int step = 0; step < 300; ++step) {
        const uint64_t first = 2 + random.below(120), count = 1 + random.below(4);
        INFO("step ", step, " blocks ", first, "+", count);
        if (random.chance(1, 15)) {
            REQUIRE(a.truncate(file.attr.ino, first * kBlockSize, file.handle).is_ok());
            taken.erase(taken.lower_bound(first), taken.end());
            continue;
        }
        std::set<uint64_t> after = taken;
        for (uint64_t i = 0; i < count; ++i) after.insert(first + i);
        const bool fits = after.size() <= kBlocks;
        REQUIRE(write_block(file, first, count * kBlockSize) == (fits ? Errc::ok : Errc::dquot));
        if (fits) taken = after;
    }
    CHECK(used() == taken.size() * kBlockSize);
}

TEST_CASE_FIXTURE(SparseCluster, "holes: a move and a clone are charged the stored bytes") {
    limit(5 * kBlockSize);
    REQUIRE(a.make_directory("/beside").is_ok());
    REQUIRE(a.put("/beside/f", pattern(1, 2 * kBlockSize), kTiB).is_ok());
    REQUIRE(a.move("/beside", "/top/moved").is_ok());
    const Opened from = *a.open(a.ino("/top/moved/f"));
    const auto clone = [&](const char* name) {
        const Opened to = *a.create_in(top, name);
        return a
            .wait<uint64_t>([&](auto done) {
                a.vfs->copy_file_range(a.caller, from.handle, 0, to.handle, 0, 2 * kTiB, done);
            })
            .code();
    };
    CHECK(clone("second") == Errc::ok);
    CHECK(clone("third") == Errc::dquot);
    CHECK(used() == 4 * kBlockSize);
    const Json sums = cluster.admin({"GET", "/dirstat", {{"path", "/top"}}}).json;
    CHECK(sums["allocated_bytes"].number() == 4 * kBlockSize);
    CHECK(sums["bytes"].number() == 2 * (kTiB + 2 * kBlockSize));
}

TEST_CASE_FIXTURE(SparseCluster,
                  "holes: a client that would not check them needs room to make one") {
    limit(10 * kBlockSize);
    cluster.traffic.rewrite = [](wire::MutationT& mutation) {
        if (auto* op = mutation.op.AsSetAttr()) op->sparse = false;
    };
    const InodeId file = *a.file(top, "f");
    CHECK(a.truncate(file, 11 * kBlockSize).code() == Errc::dquot);
    CHECK(a.truncate(file, 10 * kBlockSize).is_ok());
}

TEST_CASE_FIXTURE(SparseCluster, "holes: appends that a commit has overtaken are still charged") {
    constexpr uint64_t kLimit = 60 * kMebibyte;
    limit(kLimit);
    cluster.traffic.chunk.delay_max_us = 50'000;
    const Opened file = *a.create_in(top, "f");
    const Bytes piece(kMebibyte, 1);
    uint64_t end = kChunkSize - 54 * kMebibyte;
    const auto append = [&](int pieces) {
        for (; pieces > 0 && a.write(file.handle, end, piece).is_ok(); --pieces) end += kMebibyte;
    };
    // The second chunk gets its data while most of the first one's still waits.
    append(18);
    bool synced = false;
    a.vfs->fsync(a.caller, file.handle, false, [&](const Status& one) { synced = one.is_ok(); });
    append(38);
    REQUIRE(cluster.run_until([&] { return synced; }));
    REQUIRE(state().inode(file.attr.ino)->size > kChunkSize);
    append(64);
    CHECK(used() == kLimit);
}

TEST_CASE_FIXTURE(SparseCluster,
                  "quota: a second mount passes it by what one may leave uncommitted [81]") {
    limit(100 * kMebibyte);
    ClientOptions options;
    options.dirty_limit = 4 * Quotas::kUncommittedMax;  // a full buffer would commit too
    Namer other(cluster, 3, options);
    const Opened f = *a.create_in(top, "f"), g = *other.create_in(top, "g");
    REQUIRE(other.write(g.handle, 0, Bytes(1, 1)).is_ok());
    REQUIRE(a.punch(f.handle, 0, 0, 96 * kMebibyte).is_ok());
    const Bytes piece(kMebibyte, 1);
    uint64_t end = 0;
    while (other.write(g.handle, end, piece).is_ok()) end += kMebibyte;
    CHECK(end >= 4 * kMebibyte);
    CHECK(end <= 4 * kMebibyte + Quotas::kUncommittedMax);
}

}  // namespace
}  // namespace lumeofs::client_test

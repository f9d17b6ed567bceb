// SPDX-License-Identifier: Apache-2.0
// The space of deleted chunks: how it is counted, bounded, reused and returned to the host.
//
// It sees these planted bugs: store.shared_is_garbage, store.write_does_not_reclaim,
// store.holes_forgotten.
#include <doctest/doctest.h>

#include "chunkd/store/files/geometry.h"
#include "tests/unit/chunkd/store/fixture.h"

namespace lumeofs::store {
namespace {

constexpr uint64_t kMebibyte = 1 << 20;

struct Reclaiming : StoreFixture {
    Reclaiming() {
        options.reserve_percent = 0;
        options.garbage_percent = 1;
        REQUIRE(open().is_ok());
    }
    Status reserve(uint64_t id, uint64_t bytes = kChunkSize) {
        bool ready = false;
        const Task prepare = [&] {
            ready = store->prepare({ChunkId{id}, 0, bytes, Access::Use::write}, prepare);
        };
        prepare();
        for (int i = 0; i < 100 && !ready; ++i) loop.run_for(10 * kMillisecond);
        REQUIRE(ready);
        LFS_TRY(create(ChunkId{id}));
        WriteRecord record = named(ChunkId{id}, RecordKind::zero);
        record.length = bytes;
        record.reserves = true;
        return apply(record);
    }
    void remove(uint64_t id) {
        REQUIRE(store->remove(ChunkId{id}, {}).is_ok());
        loop.run_ready();
    }
    void upkeep(Nanos purge_before = 0) {
        for (int second = 0; second < 10; ++second) {
            ignore(store->purge_trash(purge_before, 64, {}).status(), "the power may be off");
            if (second == 0) store->begin_checkpoint();
            loop.run_for(kSecond);
        }
    }
    uint64_t home_bytes() {
        uint64_t bytes = 0;
        for (const std::string& path : disk.files("/home/"))
            bytes += (*disk.open(path, {}))->allocated_bytes();
        return bytes;
    }
    // Three live chunks, each behind a deleted one, so no file could simply be shortened.
    void interleave() {
        for (uint64_t id = 1; id <= 3; ++id) {
            REQUIRE(reserve(10 + id, 12 * kMebibyte).is_ok());
            REQUIRE(create(ChunkId{id}).is_ok());
            REQUIRE(put(ChunkId{id}, 0, pattern(kMebibyte, id)).is_ok());
            remove(10 + id);
        }
    }
    void check_live() {
        for (uint64_t id = 1; id <= 3; ++id)
            CHECK(*get(ChunkId{id}, 0, kMebibyte) == pattern(kMebibyte, id));
    }
    Quiet quiet;
};

TEST_CASE_FIXTURE(Reclaiming, "reclaim: a deleted chunk counts as free, and is kept") {
    REQUIRE(reserve(1).is_ok());
    upkeep();
    const uint64_t before = store->space().free_bytes;
    remove(1);
    CHECK(store->space().free_bytes == before + kChunkSize);
    REQUIRE(power_cycle(1).is_ok());
    upkeep();
    CHECK(store->space().used_bytes == 0);
    CHECK(store->trash(9).size() == 1);
}

TEST_CASE_FIXTURE(Reclaiming, "reclaim: shared units are free once no live chunk has them") {
    const Bytes bytes = pattern(kMebibyte, 1);
    for (uint64_t id = 1; id <= 4; ++id) {
        REQUIRE(create(ChunkId{id}).is_ok());
        WriteRecord record = named(ChunkId{id}, RecordKind::data);
        if (id == 2 || id == 3) record.origin = kA;
        record.length = bytes.size();
        REQUIRE(apply(record, bytes).is_ok());
    }
    remove(1);
    remove(2);
    CHECK(store->space().used_bytes == 2 * kMebibyte);
    REQUIRE(truncate(ChunkId{3}, kUnitBytes).is_ok());
    CHECK(store->space().used_bytes == kMebibyte + kUnitBytes);
    REQUIRE(store->checkpoint_now().is_ok());
    REQUIRE(reopen().is_ok());
    CHECK(store->disks()[0].counting);
    loop.run_for(kSecond);
    CHECK(store->space().used_bytes == kMebibyte + kUnitBytes);
    remove(3);
    for (int purged = 0; purged <= 3; ++purged) {
        loop.run_for(kSecond);
        CHECK(store->space().used_bytes == kMebibyte);
        REQUIRE(store->purge_trash(INT64_MAX, 1, {}).is_ok());
    }
}

TEST_CASE_FIXTURE(Reclaiming, "reclaim: the newest deleted chunks keep a bounded share") {
    for (uint64_t id = 1; id <= 14; ++id) {
        REQUIRE(reserve(id).is_ok());
        remove(id);
    }
    const uint64_t blocking = store->stats().blocking_calls;
    upkeep();
    REQUIRE(store->trash(99).size() == 10);  // 1% of 64 GiB
    CHECK(store->trash(99).front().chunk == ChunkId{5});
    CHECK(home_bytes() <= 10 * kChunkSize + 8 * kMebibyte);
    REQUIRE(reserve(20).is_ok());
    CHECK(store->stats().blocking_calls == blocking);
}

TEST_CASE_FIXTURE(Reclaiming, "reclaim: a write waits for the space of deleted chunks") {
    disk.set_capacity(disk.used_bytes() + 2 * kChunkSize);
    loop.run_for(kSecond);
    for (uint64_t id = 1; id <= 5; ++id) {
        REQUIRE(reserve(id).is_ok());
        remove(id);
    }
}

TEST_CASE_FIXTURE(Reclaiming, "reclaim: returned space is not promised again after a restart") {
    interleave();
    upkeep(INT64_MAX);
    CHECK(home_bytes() <= 11 * kMebibyte);
    REQUIRE(power_cycle(1).is_ok());
    CHECK(home_bytes() <= 11 * kMebibyte);
    disk.set_capacity(disk.used_bytes());
    loop.run_for(kSecond);
    CHECK(reserve(20, 16 * kMebibyte).code() == Errc::nospc);
    disk.set_capacity(uint64_t{64} << 30);
    loop.run_for(2 * kSecond);
    REQUIRE(reserve(21, 30 * kMebibyte).is_ok());
    CHECK(home_bytes() >= 33 * kMebibyte);
    CHECK(disk.files("/home/").size() == 3);
    check_live();
}

TEST_CASE_FIXTURE(Reclaiming, "reclaim: without hole punching the space stays usable") {
    interleave();
    disk.inject({sim::DiskOp::truncate, "/home/", Errc::opnotsupp});
    upkeep(INT64_MAX);
    disk.set_capacity(disk.used_bytes());
    loop.run_for(kSecond);
    CHECK(reserve(20, 36 * kMebibyte).is_ok());
}

TEST_CASE("reclaim: the power fails at each step of returning and reusing space") {
    bool finished = false;
    for (uint64_t step = 1; !finished; ++step) {
        INFO(step);
        Reclaiming f;
        f.interleave();
        f.disk.fail_power_after(step);
        f.upkeep(INT64_MAX);
        const Bytes more = pattern(kMebibyte, 9);
        finished = f.reserve(20, 10 * kMebibyte).is_ok() && f.put(kA, kMebibyte, more).is_ok();
        REQUIRE(f.power_cycle(step).is_ok());
        f.check_live();
        if (finished) CHECK(*f.get(kA, kMebibyte, kMebibyte) == more);
        CHECK(f.home_bytes() >= f.store->space().used_bytes);
    }
}

TEST_CASE_FIXTURE(Reclaiming, "reclaim: a full disk has room to checkpoint all its block tables") {
    constexpr uint64_t kLargeChunks = 80;
    for (uint64_t id = 1; id <= kLargeChunks; ++id) REQUIRE(reserve(id).is_ok());
    upkeep();
    disk.set_capacity(disk.used_bytes());
    for (uint64_t id = 1; id <= kLargeChunks; ++id) {
        for (uint64_t at = 0; at < kChunkSize; at += uint64_t{kBlocksPerPage} * kBlock) {
            WriteRecord record = named(ChunkId{id}, RecordKind::zero);
            record.offset = at;
            record.length = kBlock;
            REQUIRE(submit(record, {}).is_ok());
        }
        loop.run_ready();
    }
    CHECK(store->checkpoint_now().is_ok());
}

}  // namespace
}  // namespace lumeofs::store

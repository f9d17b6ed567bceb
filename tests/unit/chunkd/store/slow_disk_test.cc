// SPDX-License-Identifier: Apache-2.0
// Background work on a disk that seeks: it must not block the loop or double the writes.
#include <doctest/doctest.h>

#include "chunkd/store/remains.h"
#include "tests/unit/chunkd/store/fixture.h"
#include "tests/unit/tier.h"

namespace lumeofs::store {
namespace {

constexpr Nanos kSeek = 8 * kMillisecond;

// Uses the store as a server does: each call follows prepare().
struct QueuedStore : StoreFixture {
    explicit QueuedStore(StoreOptions chosen = small_options()) : StoreFixture(std::move(chosen)) {
        REQUIRE(open().is_ok());
    }

    void when_ready(const Access& access, const Task& use) {
        if (store->prepare(access, [=, this] { when_ready(access, use); })) use();
    }
    void write(ChunkId chunk, uint64_t offset, const Bytes& bytes, const Task& acknowledged = {}) {
        ++open_writes;
        when_ready({chunk, offset, bytes.size(), Access::Use::write}, [=, this] {
            if (!store->has(chunk)) REQUIRE(submit(named(chunk, RecordKind::create), {}).is_ok());
            WriteRecord record = named(chunk, RecordKind::data);
            record.offset = offset;
            record.length = bytes.size();
            const auto done = [=, this](const Status& status) {
                --open_writes;
                store->note_commit(chunk, record.name);
                if (status.is_ok() && acknowledged) acknowledged();
            };
            REQUIRE(store->write(record, {Buffer::copy_of(bytes), {}}, done).is_ok());
        });
    }
    void settle() {
        REQUIRE(loop.run_until([this] { return open_writes == 0; }));
    }
    void fill(ChunkId chunk, uint64_t mebibytes) {
        for (uint64_t i = 0; i < mebibytes; ++i) write(chunk, i << 20, pattern(1 << 20, i));
        settle();
    }
    Result<Bytes> read(ChunkId chunk, uint64_t offset, uint64_t length) {
        std::optional<Result<Bytes>> got;
        when_ready({chunk, offset, length, Access::Use::read},
                   [&] { got = get(chunk, offset, length); });
        REQUIRE(loop.run_until([&] { return got.has_value(); }));
        return got.value_or(Errc::timeout);
    }

    size_t open_writes = 0;
};

TEST_CASE("a checkpoint of scattered blocks keeps up with the log in short slices") {
    QueuedStore f;
    f.fill(kA, 32);
    Bytes content;
    for (uint64_t i = 0; i < 32; ++i)
        std::ranges::copy(pattern(1 << 20, i), std::back_inserter(content));
    f.disk.model("/disk").seek = kSeek;
    Prng random(1);
    Nanos longest = 0;
    for (int turn = 0; turn < 1500; ++turn) {  // more than the log holds
        const Nanos began = f.loop.now();
        for (int i = 0; i < 8; ++i) {
            const uint64_t offset = random.below(content.size() / kBlockSize / 2) * 2 * kBlockSize;
            const Bytes block = pattern(kBlockSize, random.next());
            std::ranges::copy(block, &content[offset]);
            f.write(kA, offset, block);
        }
        f.settle();
        longest = std::max(longest, f.loop.now() - began);
    }
    CHECK(longest < 32 * kSeek);
    CHECK(f.store->stats().checkpoints >= 2);
    CHECK(f.store->stats().blocking_calls == 0);
    REQUIRE(f.power_cycle(1).is_ok());
    const Result<Bytes> got = f.get(kA, 0, content.size());
    CHECK((got.is_ok() && *got == content));
}

// Each slot of a chunk has one write at a time, so its contents after a power cut are known.
TEST_CASE("overlapping writes, reads and checkpoints survive power cuts and never block") {
    constexpr uint64_t kSlot = 100'000, kSlots = 24;
    Quiet quiet;
    for (uint64_t seed = 1; seed <= short_or_long(4, 30); ++seed) {
        CAPTURE(seed);
        StoreOptions options = small_options();
        options.cache_bytes = 1 << 20;
        options.checkpoint_bytes = 1 << 20;
        QueuedStore f(options);
        Prng random(seed);
        f.disk.model("/disk").seek = f.disk.model("/disk").jitter = kMillisecond;
        std::map<uint64_t, Bytes> acknowledged, pending;
        const auto chunk_of = [](uint64_t slot) { return ChunkId{1 + slot % 3}; };
        for (int life = 0; life < 4; ++life) {
            for (uint64_t steps = random.between(5, 60); steps > 0; --steps) {
                const uint64_t slot = random.below(kSlots);
                if (pending.contains(slot)) continue;
                if (acknowledged.contains(slot) && random.chance(1, 3))
                    REQUIRE(*f.read(chunk_of(slot), slot * kSlot, kSlot) == acknowledged[slot]);
                pending[slot] = pattern(kSlot, random.next());
                f.write(chunk_of(slot), slot * kSlot, pending[slot], [&, slot] {
                    acknowledged[slot] = pending.extract(slot).mapped();
                });
                f.loop.run_for(Nanos(random.below(5 * kMillisecond)));
            }
            REQUIRE(f.store->stats().blocking_calls == 0);
            const DiskInfo reported = f.store->disks()[0];
            REQUIRE(f.power_cycle(random.next()).is_ok());
            REQUIRE(f.store->disks()[0].log >= reported.log);
            for (auto& [slot, bytes] : acknowledged) {
                const Result<Bytes> got = f.read(chunk_of(slot), slot * kSlot, kSlot);
                REQUIRE(got.is_ok());
                REQUIRE((*got == bytes || *got == pending[slot]));
                REQUIRE(f.store->doubt(chunk_of(slot)) == Doubt::none);
                bytes = *got;
            }
            pending.clear();
        }
    }
}

TEST_CASE("a hung disk affects only its own chunks, and goes offline after two minutes") {
    Quiet quiet;
    QueuedStore f(store::two_disks());
    f.fill(kA, 1);
    f.fill(kB, 1);
    REQUIRE(f.store->disks()[0].chunks == 1);
    f.disk.model("/one").hung = true;
    f.write(kA, 0, pattern(kBlockSize, 5), [] { FAIL("acknowledged"); });
    f.loop.run_for(20 * kSecond);
    CHECK(f.store->load(kA).stalled);
    CHECK(f.store->disks()[0].slow);
    CHECK(!f.store->disks()[1].slow);
    for (uint64_t id = 3; id < 7; ++id) f.write(ChunkId{id}, 0, pattern(100, id));
    CHECK(*f.read(kB, 0, 1 << 20) == pattern(1 << 20, 0));
    f.loop.run_for(kMillisecond);
    CHECK(f.open_writes == 1);
    CHECK(f.store->disks()[1].chunks == 5);
    f.settle();
    CHECK(f.store->disks()[0].state == DiskState::failed);
    CHECK(f.store->stats().blocking_calls == 0);
}

TEST_CASE("an overwrite that lacks space waits for it, and the disk stays readable") {
    Quiet quiet;
    QueuedStore f;
    f.fill(kA, 1);
    f.disk.inject({sim::DiskOp::write, "", Errc::nospc});
    bool acknowledged = false;
    f.write(kB, 0, pattern(kBlockSize, 5), [&] { acknowledged = true; });
    f.loop.run_for(5 * kMinute);
    REQUIRE(f.store->usable());
    CHECK(!acknowledged);
    CHECK(f.store->load(kA).stalled);
    CHECK(f.store->load(kA).can_read());
    CHECK(*f.read(kA, 0, 1 << 20) == pattern(1 << 20, 0));
    f.disk.clear_faults();
    f.settle();
    CHECK(acknowledged);
    CHECK(!f.store->load(kA).stalled);
    REQUIRE(f.power_cycle(1).is_ok());
    CHECK(*f.read(kB, 0, kBlockSize) == pattern(kBlockSize, 5));
    f.disk.inject({sim::DiskOp::write, "", Errc::nospc});
    f.write(kB, 0, pattern(kBlockSize, 6), [] { FAIL("acknowledged"); });
    f.loop.run_for(11 * kMinute);
    CHECK(!f.store->usable());
}

TEST_CASE("a sync that lacks space is not repeated") {
    Quiet quiet;
    QueuedStore f;
    f.fill(kA, 1);
    f.disk.inject({sim::DiskOp::sync, "/wal", Errc::nospc, 0, 1});
    f.write(kA, 0, pattern(kBlockSize, 5), [] { FAIL("acknowledged"); });
    f.settle();
    CHECK(!f.store->usable());
}

TEST_CASE("a scrub resumes after a restart, and finds a bad sector without blocking") {
    Quiet quiet;
    QueuedStore f;
    for (uint64_t id = 1; id <= 5; ++id) f.fill(ChunkId{id}, 2);
    REQUIRE(f.store->checkpoint_now().is_ok());
    ScrubProgress total;
    const auto step = [&] {
        f.store->scrub_step(0, true, [&](const ScrubProgress& progress) {
            total = {0,
                     total.chunks + progress.chunks,
                     total.bad_blocks + progress.bad_blocks,
                     progress.round_done};
        });
        f.loop.run_for(kSecond);
    };
    while (total.chunks < 4) step();
    REQUIRE(f.power_cycle(1).is_ok());
    REQUIRE(f.disk.spoil("/disk/home/000000", 9 << 20));
    for (total = {}; !total.round_done;) step();
    CHECK(total.chunks == 2);
    CHECK(total.bad_blocks == 1);
    CHECK(f.store->stats().blocking_calls == 0);
}

TEST_CASE("large writes avoid the gaps that small chunks have left") {
    QueuedStore f;
    for (uint64_t id = 10; id < 522; ++id) f.write(ChunkId{id}, 0, pattern(16 << 10, id));
    f.settle();
    for (uint64_t id = 10; id < 522; id += 2) REQUIRE(f.store->remove(ChunkId{id}, {}).is_ok());
    REQUIRE(*f.store->purge_trash(INT64_MAX, 1000, {}) == 256);
    REQUIRE(f.store->checkpoint_now().is_ok());
    const uint64_t before = f.disk.model("/disk").seeks;
    for (uint64_t i = 0; i < 4; ++i) f.fill(ChunkId{1 + i}, 1);
    CHECK(f.disk.model("/disk").seeks - before <= 12);
}

TEST_CASE("only small direct writes make an idle disk write zeros ahead") {
    StoreOptions options = small_options();
    options.fill_ahead = 4 << 20;
    StoreFixture f(options);
    const auto syncs_while_idle = [&f] {
        const uint64_t before = f.store->stats().home_syncs;
        f.loop.run_for(10 * kSecond);
        return f.store->stats().home_syncs - before;
    };
    REQUIRE(f.open().is_ok());
    REQUIRE(f.create(kA).is_ok());
    CHECK(syncs_while_idle() > 0);
    REQUIRE(f.put(kA, 0, pattern(3 << 20, 1)).is_ok());
    CHECK(syncs_while_idle() == 0);
    REQUIRE(f.put(kA, 3 << 20, pattern(256 << 10, 2)).is_ok());
    CHECK(syncs_while_idle() > 0);
}

TEST_CASE("a disk fills up, and then uses its reserve, without a call on the loop") {
    StoreOptions options = small_options();
    options.reserve_percent = 0;
    options.reserve_min_bytes = 4 << 20;
    options.wal_max_size = 4 * options.wal_segment_size;
    QueuedStore f(options);
    f.disk.set_capacity(f.disk.used_bytes() + (11 << 20));
    f.loop.run_for(kSecond);
    REQUIRE(f.create(kA).is_ok());
    size_t on_loop = 0;
    f.disk.set_delay_hook([&](sim::DiskOp) { on_loop += f.disk.working_model() ? 0 : 1; });
    const Bytes bytes = pattern(256 << 10, 1);
    Access access{kA, 0, bytes.size(), Access::Use::write};
    const auto append = [&] {
        WriteRecord record = f.named(kA, RecordKind::data);
        record.offset = access.offset;
        record.length = access.length;
        record.admitted = access.admitted;
        Status status(Errc::timeout);
        f.when_ready(access, [&] { status = f.submit(record, bytes); });
        f.loop.run_for(10 * kMillisecond);
        return status;
    };
    for (const uint64_t mebibytes : {7u, 9u}) {
        while (append().is_ok()) access.offset += access.length;
        CHECK(append().code() == Errc::nospc);
        CHECK(access.offset <= mebibytes << 20);
        CHECK(access.offset + access.length >= mebibytes << 20);
        access.admitted = true;
    }
    CHECK(on_loop == 0);
    f.disk.set_delay_hook({});
}

TEST_CASE("an idle disk that hangs reports its last free space, and then goes offline") {
    Quiet quiet;
    QueuedStore f(two_disks());
    f.loop.run_for(kMinute);  // the first probe allocates a block on each disk
    const uint64_t free = f.store->space().free_bytes;
    f.disk.model("/two").hung = true;
    f.loop.run_for(kMinute);
    CHECK(f.store->space().free_bytes == free);
    f.loop.run_for(DiskQueue::kFailedAfter);
    CHECK(f.store->disks()[0].state == DiskState::ok);
    CHECK(f.store->disks()[1].state == DiskState::failed);
}

TEST_CASE("a deleted chunk is read without blocking") {
    QueuedStore f;
    f.fill(kA, 1);
    REQUIRE(f.store->remove(kA, {}).is_ok());
    REQUIRE(f.store->checkpoint_now().is_ok());
    REQUIRE(f.reopen().is_ok());
    const std::vector<StoredAt> copies = Remains::locate(*f.store, kA);
    Result<BlockData> blocks = Errc::timeout;
    Remains::prepare(*f.store, copies, {0, 1 << 20}, [&] {
        blocks = Remains::read(*f.store, kA, copies.at(0).trash, 0, 1 << 20);
    });
    f.loop.run_for(kSecond);
    REQUIRE(blocks.is_ok());
    CHECK(std::ranges::equal(blocks->data.view(), pattern(1 << 20, 0)));
    CHECK(f.store->stats().blocking_calls == 0);
}

}  // namespace
}  // namespace lumeofs::store

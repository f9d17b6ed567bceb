// SPDX-License-Identifier: Apache-2.0
// Every call to the disk fails once, or from then on, with EIO and with ENOSPC: nothing that was
// acknowledged is lost, the other disk goes on, and the next start finds everything.
#include <doctest/doctest.h>

#include "tests/unit/chunkd/store/fixture.h"
#include "tests/unit/tier.h"

namespace lumeofs::store {
namespace {

StoreOptions two_disks() {
    StoreOptions options = small_options();
    options.dirs = {"/one", "/two"};
    options.home_step = 1 << 20;
    options.fill_ahead = 1 << 20;
    return options;
}

// The acknowledged contents of each chunk; a chunk whose last change failed may be in either state.
struct Trace : StoreFixture {
    Trace() : StoreFixture(two_disks()) {}

    void change(uint64_t id, uint64_t offset, uint64_t length, uint64_t seed) {
        const ChunkId chunk{id};
        if (!store || !store->usable()) return;
        if (!known.contains(id)) {
            if (!create(chunk).is_ok()) return;
            known[id] = Bytes(kEnd, 0);
        }
        Bytes after = known[id];
        const Bytes data = pattern(length, seed);
        std::copy(data.begin(), data.end(), after.begin() + static_cast<ptrdiff_t>(offset));
        const Status status = put(chunk, offset, data);
        if (status.is_ok()) {
            known[id] = after;
            maybe.erase(id);
        } else if (status.code() != Errc::nospc && !maybe.contains(id)) {
            maybe[id] = after;
        }
    }
    void run() {
        for (uint64_t round = 0; round < 3; ++round) {
            for (uint64_t id = 1; id <= 4; ++id) {
                change(id, 0, 200'000, round * 10 + id);
                change(id, 1000 * id, 3000, round * 100 + id);
            }
            loop.run_for(kSecond);
            if (store->usable()) ignore(store->checkpoint_now(), "a disk may fail");
            loop.run_ready();
        }
    }
    void check() {
        for (const auto& [number, bytes] : known) {
            const uint64_t id = number;
            CAPTURE(id);
            const auto got = get(ChunkId{id}, 0, kEnd);
            INFO(to_status(got).to_string());
            REQUIRE(got.is_ok());
            const bool either = maybe.contains(id) && *got == maybe[id];
            REQUIRE((either || *got == bytes));
        }
    }
    std::map<uint64_t, Bytes> known;
    std::map<uint64_t, Bytes> maybe;
};

TEST_CASE("an error of any call to one disk loses nothing and stops no other disk") {
    Quiet quiet;
    const sim::DiskOp ops[] = {sim::DiskOp::read,
                               sim::DiskOp::write,
                               sim::DiskOp::sync,
                               sim::DiskOp::allocate,
                               sim::DiskOp::create,
                               sim::DiskOp::rename,
                               sim::DiskOp::remove,
                               sim::DiskOp::sync_dir};
    for (sim::DiskOp op : ops) {
        for (Errc error : {Errc::io, Errc::nospc}) {
            if (error == Errc::nospc && op == sim::DiskOp::read) continue;
            for (uint64_t after = 0; after < short_or_long(3, 40); after += after < 8 ? 1 : 7) {
                for (uint64_t times : {uint64_t{1}, UINT64_MAX}) {
                    if (after >= 4 && (after % 2 == 0) == (times == 1)) continue;
                    CAPTURE(static_cast<int>(op));
                    CAPTURE(static_cast<int>(error));
                    CAPTURE(after);
                    CAPTURE(times);
                    Trace f;
                    REQUIRE(f.open().is_ok());
                    f.disk.inject({op, "/one", error, after, times});
                    f.run();
                    REQUIRE(f.store->disks()[1].state == DiskState::ok);
                    const bool on_two = f.create(ChunkId{77}).is_ok();
                    REQUIRE(on_two);
                    f.disk.clear_faults();
                    REQUIRE(f.power_cycle(after).is_ok());
                    f.check();
                    // The same while it starts.
                    f.store.reset();
                    f.disk.kill_process();
                    f.disk.inject({op, "/one", error, after, times});
                    const Status opened = f.open();
                    INFO(opened.to_string());
                    REQUIRE(opened.is_ok());
                    REQUIRE(f.store->disks()[1].state == DiskState::ok);
                    f.disk.clear_faults();
                    REQUIRE(f.power_cycle(after + 1).is_ok());
                    f.check();
                }
            }
        }
    }
}

TEST_CASE("a file system that does not say how much space it has is not full") {
    Quiet quiet;
    StoreFixture f;
    REQUIRE(f.open().is_ok());
    REQUIRE(f.create(ChunkId{1}).is_ok());
    f.loop.run_for(5 * kSecond);
    const uint64_t free = f.store->space().free_bytes;
    REQUIRE(free > 0);
    f.loop.run_for(kSecond);
    f.disk.inject({sim::DiskOp::space, "/disk", Errc::io, 0, 3});
    CHECK(f.store->space().free_bytes == free);
    CHECK(f.put(ChunkId{1}, 0, pattern(100'000, 1)).is_ok());
    f.disk.clear_faults();
    f.loop.run_for(10 * kSecond);
    CHECK(f.store->space().free_bytes > 0);
    CHECK(f.store->usable());
    // One that never answers has failed, and one whose directory is gone.
    f.disk.inject({sim::DiskOp::space, "/disk", Errc::io, 0, UINT64_MAX});
    for (int i = 0; i < 10 && f.store->usable(); ++i) {
        CHECK(f.store->space().free_bytes > 0);
        f.loop.run_for(kSecond);
    }
    CHECK(!f.store->usable());
}

TEST_CASE("a disk keeps its free space and can grow while space queries fail") {
    StoreFixture f;
    REQUIRE(f.open().is_ok());
    REQUIRE(f.create(kA).is_ok());
    f.loop.run_for(5 * kSecond);
    const uint64_t before = f.store->space().free_bytes;
    f.disk.inject({sim::DiskOp::space, "/disk", Errc::io});
    f.loop.run_for(2 * kSecond);
    CHECK(f.store->space().free_bytes == before);
    const Bytes bytes = pattern(f.options.home_step, 1);
    CHECK(f.put(kA, 0, bytes).is_ok());
    CHECK(f.put(kA, bytes.size(), bytes).is_ok());
}

TEST_CASE("a shortage of descriptors or memory at any call fails no disk and no block") {
    Quiet quiet;
    using sim::DiskOp;
    const std::pair<DiskOp, Errc> faults[] = {{DiskOp::create, Errc::mfile},
                                              {DiskOp::sync_dir, Errc::nfile},
                                              {DiskOp::read, Errc::nomem},
                                              {DiskOp::write, Errc::nomem},
                                              {DiskOp::allocate, Errc::nomem},
                                              {DiskOp::space, Errc::nomem}};
    for (const auto& fault : faults) {
        for (uint64_t after = 0; after < short_or_long(3, 40); ++after) {
            CAPTURE(static_cast<int>(fault.first));
            CAPTURE(after);
            Trace f;
            REQUIRE(f.open().is_ok());
            f.disk.inject({fault.first, "/one", fault.second, after, 15});
            f.run();
            f.check();
            f.loop.run_for(20 * kSecond);
            for (const DiskInfo& disk : f.store->disks()) REQUIRE(disk.state == DiskState::ok);
            f.disk.clear_faults();
            f.run();
            CHECK((f.known.size() == 4 && f.maybe.empty()));
            REQUIRE(f.power_cycle(after).is_ok());
            f.check();
        }
    }
}

TEST_CASE("a disk outlasts a long shortage of descriptors, also at the start") {
    Quiet quiet;
    StoreFixture f;
    REQUIRE(f.open().is_ok());
    REQUIRE(f.create(kA).is_ok());
    f.disk.inject({sim::DiskOp::sync_dir, "", Errc::mfile, 0, 1'000});  // one a second
    const Bytes data = pattern(100'000, 1);
    const Nanos began = f.loop.now();
    Status written;
    while ((written = f.put(kA, 0, data)).code() == Errc::busy) f.loop.run_for(10 * kSecond);
    REQUIRE(written.is_ok());
    CHECK(f.loop.now() - began > 15 * kMinute);
    CHECK(*f.get(kA, 0, data.size()) == data);
    CHECK((f.store->disk_p99() < kSecond && !f.store->disks()[0].slow));

    StoreFixture two(two_disks());
    REQUIRE(two.open().is_ok());
    two.disk.inject({sim::DiskOp::sync_dir, "/one/wal", Errc::mfile});
    CHECK(two.reopen().code() == Errc::mfile);
}

}  // namespace
}  // namespace lumeofs::store

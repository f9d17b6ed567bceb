// SPDX-License-Identifier: Apache-2.0
// Background work on a disk that seeks: it must not block the loop or double the writes.
#include <doctest/doctest.h>

#include "tests/unit/chunkd/store/fixture.h"

namespace lumeofs::store {
namespace {

constexpr Nanos kSeek = 8 * kMillisecond;

struct SeekingStore : StoreFixture {
    SeekingStore() {
        REQUIRE(open().is_ok());
        REQUIRE(create(kA).is_ok());
        for (uint64_t at = 0; at < content.size(); at += kMaxIoBytes)
            REQUIRE(put(kA, at, View(content).subspan(at, kMaxIoBytes)).is_ok());
        disk.set_delay_hook([this](sim::DiskOp op) {
            if (op == sim::DiskOp::write) loop.stand_still(kSeek);
        });
    }

    // One turn of the loop with a batch of random overwrites; returns how long it took.
    Nanos turn(int writes) {
        const Nanos began = loop.now();
        for (int i = 0; i < writes; ++i) {
            WriteRecord record = named(kA, RecordKind::data);
            record.commit_point = std::exchange(previous, record.name);
            record.offset = random.below(content.size() / kBlockSize / 2) * 2 * kBlockSize;
            record.length = kBlockSize;
            const Bytes block = pattern(kBlockSize, sequence);
            std::ranges::copy(block, &content[record.offset]);
            REQUIRE(submit(record, block).is_ok());
        }
        loop.run_ready();
        loop.run_for(0);
        return loop.now() - began;
    }

    Bytes content = pattern(32 << 20, 1);
    Prng random{1};
    WriteName previous;
};

TEST_CASE("a checkpoint of scattered blocks keeps up with the log in short slices") {
    SeekingStore f;
    Nanos longest = 0;
    for (int i = 0; i < 1500; ++i)
        longest = std::max(longest, f.turn(8));  // more than the log holds
    CHECK(longest < 32 * kSeek);
    CHECK(f.store->stats().checkpoints >= 2);
    REQUIRE(f.power_cycle(1).is_ok());
    CHECK(*f.get(kA, 0, f.content.size()) == f.content);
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

}  // namespace
}  // namespace lumeofs::store

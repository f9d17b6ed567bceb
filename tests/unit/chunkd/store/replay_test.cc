// SPDX-License-Identifier: Apache-2.0
// Replay of the log after a power failure.
#include <doctest/doctest.h>

#include <algorithm>

#include "tests/unit/chunkd/store/fixture.h"

namespace lumeofs::store {

// The checkpoint overwrites a block that the batch wrote directly, so its checksum in the log no
// longer matches.
TEST_CASE("an interrupted checkpoint does not make the last batch look torn [43]") {
    const Quiet silence;
    const Bytes direct = pattern(256 * kBlockSize, 1), logged = pattern(kBlockSize, 2);
    Bytes expected = direct;
    std::ranges::copy(logged, expected.begin());
    bool interrupted = true;
    for (uint64_t op = 1; interrupted; ++op) {
        CAPTURE(op);
        StoreFixture f;
        REQUIRE(f.open().is_ok());
        REQUIRE(f.create(kA).is_ok());
        WriteRecord first = f.named(kA, RecordKind::data);
        first.length = direct.size();
        REQUIRE(f.submit(first, direct).is_ok());
        REQUIRE(f.put(kA, 0, logged).is_ok());
        REQUIRE(f.store->stats().direct_bytes == direct.size());
        f.disk.fail_power_after(op);
        f.store->begin_checkpoint();
        f.loop.run_for(100 * kMillisecond);
        interrupted = !f.store->usable();
        REQUIRE(f.power_cycle(op).is_ok());
        const auto found = f.get(kA, 0, expected.size());
        CHECK((found && *found == expected));
    }
}

// Direct data reaches the disk before the log record that frees the old blocks.
TEST_CASE("freed space is not reused before the change that freed it is durable") {
    const Quiet silence;
    constexpr uint64_t kKept = 16 * kBlockSize;
    const Bytes old = pattern(256 * kBlockSize, 1), tail = pattern(old.size() - kKept, 2);
    Bytes changed = old;
    std::ranges::copy(tail, &changed[kKept]);
    bool interrupted = true;
    for (uint64_t op = 1; interrupted; ++op) {
        CAPTURE(op);
        StoreFixture f;
        REQUIRE(f.open().is_ok());
        REQUIRE(f.create(kA).is_ok());
        REQUIRE(f.put(kA, 0, old).is_ok());
        REQUIRE(f.store->checkpoint_now().is_ok());
        f.disk.fail_power_after(op);
        WriteRecord truncation = f.named(kA, RecordKind::truncate);
        truncation.length = kKept;
        REQUIRE(f.submit(truncation, {}).is_ok());
        interrupted = !f.put(kA, kKept, tail).is_ok();
        REQUIRE(f.power_cycle(op).is_ok());
        const auto found = f.get(kA, 0, old.size());
        CHECK((found && (*found == changed || (interrupted && *found == old))));
    }
}

}  // namespace lumeofs::store

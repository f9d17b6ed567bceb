// SPDX-License-Identifier: Apache-2.0
#include "client/inode/read_cache.h"

#include <doctest/doctest.h>

namespace lumeofs::client {

TEST_CASE("the caches of all files share one bound; those used longest ago give way") {
    constexpr uint64_t kMiB = 1 << 20;
    auto budget = std::make_shared<CacheBudget>(4 * kMiB);
    ReadCache one(budget), two(budget), three(budget);
    one.add(0, kMiB);
    two.add(0, kMiB);
    three.add(0, kMiB);
    one.add(kMiB, kMiB);  // now `two` is the oldest
    three.add(kMiB, kMiB);
    CHECK(two.bytes() == 0);
    CHECK(!two.find(0));
    CHECK(one.bytes() == 2 * kMiB);
    CHECK(budget->bytes() == 4 * kMiB);
    three.add(2 * kMiB, 4 * kMiB);  // more than all: it keeps its own
    CHECK(one.bytes() == 0);
    CHECK(three.bytes() == 6 * kMiB);
    three.drop_before(6 * kMiB);
    CHECK(budget->bytes() == 0);
    {
        ReadCache gone(budget);
        gone.add(0, kMiB);
    }
    CHECK(budget->bytes() == 0);
    two.add(0, 5 * kMiB);
    CHECK(two.find(4 * kMiB));
}

TEST_CASE("a lowered budget keeps the data that its readers need next") {
    constexpr uint64_t kMiB = 1 << 20;
    auto budget = std::make_shared<CacheBudget>(8 * kMiB);
    ReadCache paused(budget), finished(budget);
    for (uint64_t offset = 0; offset < 4 * kMiB; offset += kMiB) paused.add(offset, kMiB);
    paused.note_read(kMiB);
    finished.add(0, kMiB);
    finished.note_read(kMiB);
    budget->set_limit(2 * kMiB);
    CHECK(budget->bytes() == 2 * kMiB);
    CHECK((paused.find(kMiB) && paused.find(2 * kMiB)));
    budget->set_lent(kMiB);
    budget->set_limit(0);
    CHECK(budget->bytes() == 0);
    budget->set_limit(8 * kMiB);
    CHECK(paused.fair_share() == 8 * kMiB);
}

TEST_CASE("consumed data is evicted before the read-ahead of a slow stream") {
    constexpr uint64_t kMiB = 1 << 20;
    auto budget = std::make_shared<CacheBudget>(4 * kMiB);
    ReadCache slow(budget), finished(budget), fast(budget);
    slow.add(0, kMiB);
    slow.add(kMiB, kMiB)->fill(Buffer());
    slow.note_read(1);
    finished.add(0, 2 * kMiB)->fill(Buffer());
    finished.note_read(2 * kMiB);
    for (uint64_t offset = 0; offset < 10 * kMiB; offset += kMiB) {
        fast.drop_before(offset);
        fast.add(offset, kMiB);
    }
    CHECK(finished.bytes() == 0);
    CHECK(slow.bytes() == 2 * kMiB);
    CHECK(fast.fair_share() == kMiB);
    fast.add(10 * kMiB, 2 * kMiB);
    CHECK(slow.bytes() == kMiB);
    REQUIRE(slow.find(0));
    slow.find(0)->fill(Buffer());  // nobody reads it, so the file is idle now
    CHECK(fast.fair_share() == 4 * kMiB);
}

TEST_CASE("read-ahead: a reader that seeks backwards stays within the budget") {
    auto budget = std::make_shared<CacheBudget>(4 * kReadAheadSegment);
    ReadCache cache(budget);
    for (uint64_t i = 20; i > 0; --i) cache.add(i * kReadAheadSegment, kReadAheadSegment);
    CHECK(budget->bytes() == 4 * kReadAheadSegment);
    CHECK(cache.find(kReadAheadSegment));
}

TEST_CASE("read-ahead: readers of one file share the budget until they close it") {
    constexpr uint64_t kMiB = 1 << 20;
    auto budget = std::make_shared<CacheBudget>(8 * kMiB);
    ReadCache cache(budget);
    auto behind = std::make_shared<int>(), ahead = std::make_shared<int>();
    cache.add(0, 2 * kMiB, behind)->fill(Buffer());
    cache.note_read(1, behind);
    cache.add(9 * kMiB, kMiB, ahead);
    cache.drop_before(9 * kMiB, ahead);
    CHECK(cache.find(0));
    CHECK(cache.fair_share(ahead) == 3 * kMiB);
    behind.reset();
    CHECK(cache.fair_share(ahead) == 8 * kMiB);
    budget->set_lent(budget->lendable());
    CHECK(cache.fair_share(ahead) == 3 * kMiB);
}

TEST_CASE("read-ahead: lanes fit the share, and a reader of a small part gets none") {
    constexpr uint64_t kMiB = 1 << 20;
    const auto most_lanes = [](uint64_t from, uint64_t length, uint64_t share) {
        ReadAhead ahead;
        size_t most = 0;
        for (uint64_t at = from; at < from + length; at += kMiB) {
            if (!ahead.on_read({at, kMiB}, 16 * kMiB, share)) continue;
            ahead.widen(100);
            uint64_t held = ahead.kept_behind() + ahead.window_end() - at;
            for (const DataRange& lane : ahead.lanes()) held += lane.length;
            REQUIRE(held <= share);
            most = std::max(most, ahead.lanes().size());
        }
        return most;
    };
    CHECK(most_lanes(0, 4 * kChunkSize, 128 * kMiB) == 4);
    CHECK(most_lanes(0, 4 * kChunkSize, 56 * kMiB) == 2);
    CHECK(most_lanes(0, 4 * kChunkSize, 32 * kMiB) == 0);
    CHECK(most_lanes(kChunkSize, 3 * kChunkSize, 128 * kMiB) == 0);
    CHECK(most_lanes(50 * kChunkSize, 16 * kChunkSize, 128 * kMiB) == 4);
}

}  // namespace lumeofs::client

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

}  // namespace lumeofs::client

// SPDX-License-Identifier: Apache-2.0
// LockSet against a table with an entry for each owner and byte.
#include "common/base/lock_set.h"

#include <doctest/doctest.h>

#include <algorithm>
#include <array>

#include "common/base/prng.h"

namespace lumeofs {
namespace {

using LockedBytes = std::array<std::array<LockType, 70>, 3>;

void check_lock_queries(const LockSet& locks, const LockedBytes& table, const Lock& wanted) {
    std::vector<Lock> in_way = locks.all();
    std::erase_if(in_way, [&](const Lock& one) { return !one.conflicts(wanted); });
    REQUIRE(locks.obstacles(wanted).size() == in_way.size());
    const Lock* found = locks.find_obstacle(wanted);
    REQUIRE((found == nullptr) == in_way.empty());
    if (found != nullptr) {
        REQUIRE(found->from == std::ranges::min(in_way, {}, &Lock::from).from);
        const Lock whole = locks.whole(*found);
        const auto& row = table[whole.owner];
        REQUIRE((whole.from == 0 || row[whole.from - 1] != whole.type));
        REQUIRE(row[whole.to + 1] != whole.type);
    }
    const auto& own = table[wanted.owner];
    REQUIRE(locks.weakens(wanted) ==
            (*std::max_element(&own[wanted.from], &own[wanted.to + 1]) > wanted.type));
    REQUIRE(locks.has_owner(wanted) == (std::ranges::max(own) != LockType::none));
}

TEST_CASE("a lock set follows the rules of POSIX under random calls, seed 1") {
    Prng random(1);
    LockSet locks;
    LockedBytes table = {};
    for (int step = 0; step < 5000; ++step) {
        Lock wanted{random.below(3), static_cast<LockType>(random.below(3)), random.below(69)};
        wanted.to = std::min<uint64_t>(68, wanted.from + random.below(1U << random.below(7)));
        wanted.handle = random.below(2);
        check_lock_queries(locks, table, wanted);
        const size_t expected = locks.size_after(wanted);
        locks.set(wanted);
        REQUIRE(locks.size() == expected);
        for (uint64_t at = wanted.from; at <= wanted.to; ++at)
            table[wanted.owner][at] = wanted.type;
        LockedBytes seen = {};
        for (const Lock& one : locks.all())
            std::fill(&seen[one.owner][one.from], &seen[one.owner][one.to + 1], one.type);
        REQUIRE(seen == table);
    }
    locks.remove_session({});
    CHECK(locks.holders().empty());
}

TEST_CASE("a lock set ignores an empty range, and cuts one at the last byte") {
    LockSet locks;
    locks.set({1, LockType::write, 5, 4});
    CHECK(locks.empty());
    locks.set({1, LockType::write, 0, UINT64_MAX});
    CHECK(locks.find_obstacle({2, LockType::read, Lock::kEnd})->to == Lock::kEnd);
    CHECK(locks.find_obstacle({.owner = 2, .type = LockType::write, .flock = true}) == nullptr);
}

}  // namespace
}  // namespace lumeofs

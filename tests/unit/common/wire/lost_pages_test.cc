// SPDX-License-Identifier: Apache-2.0
#include "common/wire/lost_pages.h"

#include <doctest/doctest.h>

#include "common/base/prng.h"

using namespace lumeofs;

TEST_CASE("one cycle of heartbeats names exactly the lost chunks, whatever was known before") {
    Prng random(42);
    std::vector<uint64_t> known;
    wire::HeartbeatT beat;
    for (int round = 0; round < 60; ++round) {
        const size_t count =
            random.below(4) * wire::kLostPerBeat + random.below(3) * (wire::kLostPerBeat - 1);
        CAPTURE(count);
        std::set<ChunkId> lists[2];
        std::vector<uint64_t> expected;
        for (uint64_t id = random.below(9'000); expected.size() < count;) {
            expected.push_back(id += 1 + random.below(3));
            lists[random.below(2)].insert(ChunkId{id});
        }
        for (size_t left = count / wire::kLostPerBeat + 2; left > 0; --left) {
            wire::fill_lost_page({&lists[0], &lists[1]}, beat.lost_through, &beat);
            wire::merge_lost_page(beat, &known);
            CHECK(beat.lost.size() <= wire::kLostPerBeat);
            CHECK(wire::names_all_lost(beat) == (count < wire::kLostPerBeat));
            if (wire::names_all_lost(beat)) CHECK(known == expected);
        }
        CHECK(known == expected);
    }
}

TEST_CASE("a page of lost chunks changes only its range, and one without a range replaces all") {
    std::vector<uint64_t> known = {1, 5, 9};
    wire::HeartbeatT beat;
    beat.lost = {20, 6, 2, 4};
    std::vector<uint64_t> expected = {2, 4, 6, 20};
    SUBCASE("of an older chunkd") {}
    SUBCASE("with IDs outside it") {
        beat.lost_after = 3, beat.lost_through = 6, expected = {1, 4, 6, 9};
    }
    SUBCASE("reversed") { beat.lost_after = 6, beat.lost_through = 3, expected = known; }
    wire::merge_lost_page(beat, &known);
    CHECK(known == expected);
}

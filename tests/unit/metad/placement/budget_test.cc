// SPDX-License-Identifier: Apache-2.0
// The repair budget that volumes share.
#include <doctest/doctest.h>

#include <deque>
#include <numeric>

#include "metad/placement/pace.h"

namespace lumeofs::metad {

TEST_CASE("fifty volumes keep to one rate, and none starves") {
    const auto budget = std::make_shared<CopyBudget>();
    std::deque<Pace> volumes;
    std::vector<int> copies(50);
    for (size_t i = 0; i < copies.size(); ++i) volumes.emplace_back(200, 8, budget);
    volumes[0].share_with(NodeId{2}, 1);
    const Pace::Copy copy{NodeId{1}, NodeId{2}, 100};
    for (Nanos now = kHour; now < kHour + 300 * kSecond; now += kSecond / 2) {
        for (size_t i = 0; i < copies.size(); ++i) {
            for (; volumes[i].allows(copy, now); ++copies[i]) {
                volumes[i].begin(ChunkId{1}, copy, now);
                volumes[i].finish(ChunkId{1}, copy.bytes, now);
            }
        }
    }
    CHECK(std::accumulate(copies.begin(), copies.end(), 0) == doctest::Approx(300).epsilon(0.05));
    for (const int made : copies) CHECK(made >= 4);
}

TEST_CASE("another volume's copies block no urgent repair, and end with its leadership") {
    const auto budget = std::make_shared<CopyBudget>();
    const Pace::Copy copy{NodeId{1}, NodeId{2}, 100};
    Pace waiting(0, 1, budget);
    {
        Pace busy(0, 1, budget);
        busy.begin(ChunkId{1}, copy, kHour);
        CHECK(!waiting.allows(copy, kHour));
        CHECK(waiting.has_place(copy.to));
        CHECK(!busy.has_place(copy.to));
    }
    CHECK(waiting.allows(copy, kHour));
}

TEST_CASE("moves between the disks of a node take no place from the repair of any volume") {
    const auto budget = std::make_shared<CopyBudget>();
    const NodeId node{2};
    const Pace::Copy local{node, node, kChunkSize, {Purpose::conversion}};
    const Pace::Copy repair{NodeId{1}, node, kChunkSize};
    Pace moving(0, 8, budget), other(0, 8, budget);
    moving.share_with(node, 1);
    uint64_t id = 0;
    while (id < 20 && moving.allows(local, kHour)) moving.begin(ChunkId{++id}, local, kHour);
    CHECK(id == 4);
    CHECK(moving.uses(node, kHour + kMinute));
    CHECK(moving.has_place(node));
    CHECK(moving.allows(repair, kHour));
    while (id < 20 && other.allows(repair, kHour)) other.begin(ChunkId{++id}, repair, kHour);
    CHECK(id == 8);
    moving.finish(ChunkId{1}, kChunkSize, kHour);
    CHECK(moving.allows(local, kHour));
    CHECK(!other.allows(repair, kHour));
}

TEST_CASE("a repair that keeps failing loses its priority over moves") {
    Pace pace(0, 8);
    Nanos now = kHour;
    for (int failures = 0; failures < 5; ++failures, now += kMinute) {
        pace.note_repair(now, ChunkId{1});
        CHECK(pace.repairs(now) == (failures < 3));
        pace.begin(ChunkId{1}, {NodeId{1}, NodeId{2}}, now);
        pace.give_up(ChunkId{1});
    }
    pace.note_repair(now, ChunkId{2});
    CHECK(pace.repairs(now));
}

}  // namespace lumeofs::metad

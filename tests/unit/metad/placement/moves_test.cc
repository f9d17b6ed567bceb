// SPDX-License-Identifier: Apache-2.0
#include "metad/placement/moves.h"

#include <doctest/doctest.h>

#include "metad/placement/pace.h"

namespace lumeofs::metad {

TEST_CASE("a member goes only when enough others are online") {
    std::vector<Holder> members = {{NodeId{1}}, {NodeId{2}, Holder::leaving}, {NodeId{3}}};
    CHECK(!surplus_member(members, 3, 2));
    members.push_back({NodeId{4}});
    CHECK(surplus_member(members, 3, 2) == NodeId{2});
    members[3].standing = Holder::expected_back;
    CHECK(!surplus_member(members, 3, 2));
    members[3].standing = Holder::gone;
    CHECK(surplus_member(members, 3, 2) == NodeId{4});
    members[0].standing = members[2].standing = Holder::gone;
    CHECK(!surplus_member(members, 3, 2));
}

TEST_CASE("a rebalance evens nodes by their size, moves what it must, and keeps zones apart") {
    const auto zone = [](NodeId node) { return std::to_string(node.value % 3); };
    Loads loads;
    for (uint64_t id = 1; id <= 6; ++id)
        loads.add_node(NodeId{id}, zone(NodeId{id}), id <= 3 ? 10'000 : 20'000);
    std::vector<std::vector<NodeId>> chunks(300, {NodeId{1}, NodeId{2}, NodeId{3}});
    for (NodeId node : chunks[0]) loads.add_copy(node, 300 * 10);
    int moves = 0;
    for (int round = 0; round < 5; ++round) {
        for (auto& members : chunks) {
            const auto move = loads.best_move(members, 10, loads.nodes());
            if (!move) continue;
            CHECK(zone(move->from) == zone(move->to));
            std::ranges::replace(members, move->from, move->to);
            loads.apply(*move, 10);
            ++moves;
        }
    }
    CHECK(loads.is_even());
    CHECK(moves == 600);
}

TEST_CASE("neither a rebalance nor the end of a move leaves two replicas on one host") {
    const std::vector<Holder> all = {{NodeId{1}, Holder::well, "", 1, "a"},
                                     {NodeId{2}, Holder::well, "", 2, "b"},
                                     {NodeId{3}, Holder::well, "", 3, "b"}};
    CHECK(surplus_member(all, 2, 2) == NodeId{2});
    Loads loads;
    for (const Holder& one : all) loads.add_node(one.node, "", 100, one.host);
    loads.add_copy(NodeId{1}, 90);
    CHECK(!loads.best_move({NodeId{1}, NodeId{2}}, 1, {NodeId{3}}));
    CHECK(loads.best_move({NodeId{1}}, 1, {NodeId{3}}).has_value());
}

TEST_CASE("copies keep to the rate") {
    Pace pace(100, 4);
    Nanos now = kHour;
    const auto copies_in_100_s = [&](uint64_t sent) {
        const Pace::Copy copy{NodeId{1}, NodeId{2}, 100};
        int copies = 0;
        for (int look = 0; look < 1'000; ++look, now += kSecond / 10) {
            if (!pace.allows(copy, now)) continue;
            pace.begin(ChunkId{1}, copy, now);
            pace.finish(ChunkId{1}, sent, now);
            ++copies;
        }
        return doctest::Approx(copies).epsilon(0.05);
    };
    pace.note_disks(NodeId{2}, kMillisecond, now);
    CHECK(100 == copies_in_100_s(100));
    CHECK(400 == copies_in_100_s(25));  // holes cost nothing
    pace.note_disks(NodeId{2}, 3 * kMillisecond, now);
    CHECK(50 == copies_in_100_s(100));
    pace.set_speed(Speed::fast);
    CHECK(1'000 == copies_in_100_s(100));
}

}  // namespace lumeofs::metad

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

// Metads diverge if these results differ between releases. A change needs a new cluster format.
TEST_CASE("the crowding that apply indexes is fixed by the cluster format (I40)") {
    for (uint64_t seed = 0; seed < 2'000; ++seed) {
        CAPTURE(seed);
        Prng prng(seed);
        std::vector<Candidate> servers(prng.between(1, 7));
        std::vector<std::string> zones, hosts;
        std::vector<NodeId> holders;
        for (Candidate& one : servers) {
            one.node = NodeId{hosts.size() + 1};
            one.usable = prng.below(4) != 0;
            one.host = std::to_string(prng.below(5));
            if (prng.below(3) != 0) one.zone = std::to_string(10 + prng.below(3));
            hosts.push_back(one.host);
            zones.push_back(one.zone.empty() ? one.host : one.zone);
            if (prng.below(2) == 0) holders.push_back(one.node);
        }
        const auto shared = [&](NodeId node, NodeId without) {
            Crowding found;
            for (const NodeId other : holders) {
                if (other == without) continue;
                if (zones[other.value - 1] == zones[node.value - 1]) ++found.first;
                if (hosts[other.value - 1] == hosts[node.value - 1]) ++found.second;
            }
            return found;
        };
        const auto is_uneven = [](const std::vector<std::string>& names) {
            return std::ranges::any_of(names, [&](const std::string& name) {
                const auto count = std::ranges::count(names, name);
                return count > 1 && count < std::ssize(names);
            });
        };
        bool has_move = false;
        size_t most = 0;
        for (const NodeId from : holders) {
            most = std::max(most, shared(from, NodeId()).first);
            for (const Candidate& to : servers) {
                has_move = has_move || (to.usable && std::ranges::count(holders, to.node) == 0 &&
                                        shared(to.node, from) < shared(from, from));
            }
        }
        const FailureDomains domains(servers);
        REQUIRE(domains.improvement(holders, servers, seed).has_value() == has_move);
        REQUIRE(domains.most_in_one_zone(holders) == most);
        REQUIRE(domains.matter() == (is_uneven(zones) || is_uneven(hosts)));
    }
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

// SPDX-License-Identifier: Apache-2.0
#include "metad/placement/hosts.h"

#include <doctest/doctest.h>

#include "common/base/prng.h"
#include "metad/placement/host_identity.h"

namespace lumeofs::metad {
namespace {

using Steps = std::vector<SeatStep>;
constexpr NodeId kM1{1}, kM2{2}, kM3{3}, kM4{4};
Seat good(NodeId node) { return {node, true, true}; }

void report_boot(HostBoots& boots, uint64_t node, const std::string& id) {
    for (const auto& [changed, boot] : boot_changes(boots, NodeId{node}, id)) boots[changed] = boot;
}

}  // namespace

TEST_CASE("a move adds first, removes then, and hands over once, at the end") {
    const std::vector wanted = {kM4, kM3, kM2};
    std::vector seats = {good(kM1), good(kM2), good(kM3)};
    CHECK(next_steps(wanted, seats, kM1, true) == Steps{{SeatStep::take_in, kM4}});
    seats.push_back({kM4, false, true});
    CHECK(next_steps(wanted, seats, kM1, true).empty());
    seats[3] = {kM4, true, false};
    CHECK(next_steps(wanted, seats, kM2, true).empty());
    seats[3] = good(kM4);
    CHECK(next_steps(wanted, seats, kM2, true) == Steps{{SeatStep::remove, kM1}});
    CHECK(next_steps(wanted, seats, kM1, false) == Steps{{SeatStep::hand_over, kM4}});
    seats.erase(seats.begin());
    CHECK(next_steps(wanted, seats, kM2, false).empty());
    CHECK(next_steps(wanted, seats, kM4, true).empty());
}

TEST_CASE("a move that is turned back drops its learner; an emptied member is taken in again") {
    const std::vector<Seat> seats = {good(kM1), good(kM2), {kM3, true, false, true}, {kM4}};
    CHECK(next_steps({kM1, kM2, kM3}, seats, kM1, true) ==
          Steps{{SeatStep::take_in, kM3}, {SeatStep::remove, kM4}});
}

TEST_CASE("hosts stay where they can, and the least loaded that answer fill up") {
    std::vector<Host> hosts = {
        {kM1, true, 5, 3}, {kM2, true, 4, 0}, {kM3, false}, {kM4, true, 1, 1}};
    CHECK(choose_hosts(hosts, {}) == std::vector{kM2, kM4, kM1});
    CHECK(choose_hosts(hosts, {kM1, kM3, kM2}) == std::vector{kM1, kM3, kM2});
    CHECK(choose_hosts(hosts, {kM1, NodeId{9}, kM2}) == std::vector{kM1, kM2, kM4});
    CHECK(choose_hosts({hosts[0]}, {}) == std::vector{kM1});
}

TEST_CASE("host identity: reboots change no host, and heartbeats settle moved chunkds (I41)") {
    for (uint64_t seed = 1; seed <= 200; ++seed) {
        CAPTURE(seed);
        Prng random(seed);
        std::vector<uint64_t> machine = {0, 0, 0, 1, 1, 2}, kernel = {0, 1, 2, 3};
        HostBoots boots;
        const auto report = [&](uint64_t node) {
            report_boot(boots, node, std::to_string(kernel[machine[node]]));
        };
        const auto is_right = [&] {
            for (const auto& [a, first] : boots) {
                for (const auto& [b, second] : boots) {
                    if ((first.host == second.host) != (machine[a.value] == machine[b.value]))
                        return false;
                }
            }
            return true;
        };
        for (const bool moves : {false, true, false}) {
            for (uint64_t beat = 0; beat < 12; ++beat) report(beat % 6);
            for (int step = 0; step < 40; ++step) {
                REQUIRE((moves || is_right()));
                if (random.chance(1, 3)) kernel[random.below(4)] += 4;
                const uint64_t node = random.below(6);
                if (moves && random.chance(1, 3)) machine[node] = random.below(4);
                report(node);
            }
        }
    }
}

TEST_CASE("host identity: an equal address joins hosts, unless its chunkd was removed") {
    using Names = std::vector<std::string>;
    std::vector<HostMember> members = {{kM1, "c"}, {kM2, "b"}, {kM3, "b"}, {kM4, "a"}};
    HostBoots boots;
    CHECK(name_hosts(members, boots) == Names{"c", "b", "b", "a"});
    for (const uint64_t node : {1u, 2u}) report_boot(boots, node, "x");
    CHECK(name_hosts(members, boots) == Names{"b", "b", "b", "a"});
    for (const uint64_t node : {3u, 4u}) report_boot(boots, node, "y");
    CHECK(name_hosts(members, boots) == Names{"a", "a", "a", "a"});
    members[1].is_removed = true;
    CHECK(name_hosts(members, boots) == Names{"c", "c", "a", "a"});
}

}  // namespace lumeofs::metad

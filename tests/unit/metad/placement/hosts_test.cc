// SPDX-License-Identifier: Apache-2.0
#include "metad/placement/hosts.h"

#include <doctest/doctest.h>

#include <algorithm>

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

TEST_CASE("an even load takes the fewest moves, and each leaves the rest of the plan") {
    for (uint64_t seed = 1; seed <= 300; ++seed) {
        CAPTURE(seed);
        Prng random(seed);
        const uint64_t old_hosts = random.between(3, 6), all = old_hosts + random.between(0, 3);
        std::map<uint32_t, std::vector<NodeId>> volumes;
        for (uint32_t group = 1; group <= seed % 20; ++group) {
            while (volumes[group].size() < 3) {
                const NodeId node{random.between(1, old_hosts)};
                if (!std::ranges::contains(volumes[group], node)) volumes[group].push_back(node);
            }
        }
        const auto hosts = [&] {
            std::vector<Host> counted;
            for (uint64_t node = 1; node <= all; ++node) counted.push_back({NodeId{node}});
            for (const auto& [group, wanted] : volumes) {
                ++counted[wanted[0].value - 1].leads;
                for (const NodeId node : wanted) ++counted[node.value - 1].has;
            }
            std::ranges::sort(counted, std::greater(), &Host::has);
            return counted;
        };
        const size_t replicas = 3 * volumes.size();
        size_t surplus = 0, rank = 0;
        for (const Host& host : hosts())
            surplus += host.has - std::min(host.has, replicas / all + (rank++ < replicas % all));

        std::vector<ReplicaMove> plan = plan_even_load(hosts(), volumes);
        CHECK(plan.size() == surplus);
        for (; !plan.empty(); plan.erase(plan.begin())) {
            REQUIRE(plan_even_load(hosts(), volumes) == plan);
            REQUIRE(!std::ranges::contains(volumes[plan[0].group], plan[0].to));
            std::ranges::replace(volumes[plan[0].group], plan[0].from, plan[0].to);
        }
        CHECK(hosts().front().has - hosts().back().has <= 1);
    }
}

TEST_CASE("a new host takes leads too, unless its disk is full") {
    std::vector<Host> hosts = {{kM1, true, 4, 4}, {kM2, true, 4}, {kM3, true, 4}, {kM4}};
    std::map<uint32_t, std::vector<NodeId>> volumes;
    for (uint32_t group = 1; group <= 4; ++group) volumes[group] = {kM1, kM2, kM3};
    CHECK(plan_even_load(hosts, volumes) ==
          std::vector<ReplicaMove>{{1, kM1, kM4}, {2, kM3, kM4}, {3, kM2, kM4}});
    hosts[3].is_full = true;
    CHECK(plan_even_load(hosts, volumes).empty());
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

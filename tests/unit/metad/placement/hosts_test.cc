// SPDX-License-Identifier: Apache-2.0
#include "metad/placement/hosts.h"

#include <doctest/doctest.h>

namespace lumeofs::metad {
namespace {

using Steps = std::vector<SeatStep>;
constexpr NodeId kM1{1}, kM2{2}, kM3{3}, kM4{4};
Seat good(NodeId node) { return {node, true, true}; }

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

}  // namespace lumeofs::metad

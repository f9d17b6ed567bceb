// SPDX-License-Identifier: Apache-2.0
#include "metad/placement/hosts.h"

#include <algorithm>
#include <tuple>

#include "common/base/planted_bug.h"

namespace lumeofs::metad {

std::vector<SeatStep> next_steps(const std::vector<NodeId>& wanted,
                                 const std::vector<Seat>& seats,
                                 NodeId leader,
                                 bool is_steady) {
    std::vector<SeatStep> steps;
    bool are_ready = !wanted.empty();
    for (NodeId node : wanted) {
        const auto seat = std::ranges::find(seats, node, &Seat::node);
        const bool is_in = seat != seats.end() && !seat->is_stranger;
        if (!is_in) steps.push_back({SeatStep::take_in, node});
        are_ready = are_ready && is_in && seat->votes && seat->is_well;
    }
    are_ready = are_ready || planted_bug("volumes.voter_goes_first");
    for (const Seat& seat : seats) {
        if (seat.node == leader || std::ranges::count(wanted, seat.node) != 0) continue;
        if (!are_ready && seat.votes) continue;
        steps.push_back({SeatStep::remove, seat.node});
        return steps;
    }
    const bool stays = std::ranges::count(wanted, leader) != 0;
    if (are_ready && leader != wanted[0] && (is_steady || !stays))
        steps.push_back({SeatStep::hand_over, wanted[0]});
    return steps;
}

std::vector<NodeId> choose_hosts(std::vector<Host> hosts, const std::vector<NodeId>& now) {
    std::ranges::sort(hosts, {}, [](const Host& one) {
        return std::tuple(one.is_full, one.has, one.leads, one.node);
    });
    const auto host = [&hosts](NodeId node) { return std::ranges::find(hosts, node, &Host::node); };
    std::vector<NodeId> chosen = now;
    std::erase_if(chosen, [&](NodeId node) { return host(node) == hosts.end(); });
    const bool first_stays = !chosen.empty() && chosen[0] == now[0];
    for (const Host& one : hosts) {
        if (chosen.size() >= std::max(now.size(), kHostsOfVolume)) break;
        if (one.answers && std::ranges::count(chosen, one.node) == 0) chosen.push_back(one.node);
    }
    if (!first_stays && !chosen.empty()) {
        const auto leads = [&](NodeId node) { return host(node)->leads; };
        std::iter_swap(chosen.begin(), std::ranges::min_element(chosen, {}, leads));
    }
    return chosen;
}

}  // namespace lumeofs::metad

// SPDX-License-Identifier: Apache-2.0
#include "metad/placement/hosts.h"

#include <algorithm>
#include <optional>
#include <ranges>
#include <tuple>

#include "common/base/planted_bug.h"

namespace lumeofs::metad {
namespace {

using WantedByGroup = std::map<uint32_t, std::vector<NodeId>>;

// If there is a choice, the lead moves along only where that evens out the leaders too.
std::optional<uint32_t> volume_to_move(const Host& from, const Host& to, const WantedByGroup& all) {
    std::optional<uint32_t> found;
    for (const auto& [group, wanted] : all) {
        if (!std::ranges::contains(wanted, from.node) || std::ranges::contains(wanted, to.node))
            continue;
        if ((wanted[0] == from.node) == (from.leads > to.leads + 1)) return group;
        if (!found) found = group;
    }
    return found;
}

// From the most loaded host to the least loaded.
std::optional<ReplicaMove> make_move(std::vector<Host>& hosts, WantedByGroup& movable) {
    std::ranges::sort(
        hosts, {}, [](const Host& one) { return std::tuple(one.has, one.leads, one.node); });
    for (Host& to : hosts) {
        for (Host& from : std::views::reverse(hosts)) {
            if (to.is_full || from.has <= to.has + 1) break;
            const std::optional<uint32_t> group = volume_to_move(from, to, movable);
            if (!group) continue;
            std::vector<NodeId>& wanted = movable[*group];
            if (wanted[0] == from.node) --from.leads, ++to.leads;
            --from.has, ++to.has;
            std::ranges::replace(wanted, from.node, to.node);
            return ReplicaMove{*group, from.node, to.node};
        }
    }
    return std::nullopt;
}

}  // namespace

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

std::vector<ReplicaMove> plan_even_load(std::vector<Host> hosts, WantedByGroup movable) {
    std::vector<ReplicaMove> moves;
    while (const std::optional<ReplicaMove> move = make_move(hosts, movable))
        moves.push_back(*move);
    return moves;
}

}  // namespace lumeofs::metad

// SPDX-License-Identifier: Apache-2.0
#include "metad/placement/moves.h"

#include <algorithm>
#include <cmath>
#include <tuple>

#include "metad/placement/rings.h"

namespace lumeofs::metad {

constexpr double kWorthwhileGap = 0.015;  // of the fuller node's load

std::optional<NodeId> surplus_member(const std::vector<Holder>& members,
                                     size_t wanted,
                                     size_t least) {
    if (members.size() <= wanted) return std::nullopt;
    const auto count = [&](auto is) {
        return static_cast<size_t>(std::count_if(members.begin(), members.end(), is));
    };
    FailureDomains domains;
    std::vector<NodeId> nodes;
    for (const Holder& one : members) {
        domains.add(one.node, one.zone, one.host);
        nodes.push_back(one.node);
    }
    const auto worth = [&](const Holder& one) {
        const auto [in_zone, on_host] = domains.crowding(nodes, one.node);
        return std::tuple(one.standing,
                          nodes.size() - in_zone,
                          nodes.size() - on_host,
                          !one.lacks_class,
                          one.free_bytes);
    };
    const Holder& first =
        *std::min_element(members.begin(), members.end(), [&](const Holder& a, const Holder& b) {
            return worth(a) < worth(b);
        });
    const size_t online = count([](const Holder& one) {
        return one.standing != Holder::gone && one.standing != Holder::expected_back;
    });
    const bool may_go = first.standing == Holder::gone ? online >= least : online > wanted;
    return may_go ? std::optional(first.node) : std::nullopt;
}

void Loads::add_node(NodeId node, std::string zone, uint64_t total_bytes, const std::string& host) {
    domains_.add(node, zone, host);
    const auto total = static_cast<double>(std::max<uint64_t>(total_bytes, 1));
    loads_[node] = {std::move(zone), total, 0};
    total_ += total;
}

void Loads::add_copy(NodeId node, uint64_t bytes) {
    const auto load = loads_.find(node);
    if (load == loads_.end()) return;
    load->second.held += static_cast<double>(bytes);
    held_ += static_cast<double>(bytes);
}

void Loads::apply(const Move& move, uint64_t bytes) {
    loads_.at(move.from).held -= static_cast<double>(bytes);
    loads_.at(move.to).held += static_cast<double>(bytes);
}

std::vector<NodeId> Loads::nodes() const {
    std::vector<NodeId> ids;
    for (const auto& [id, load] : loads_) ids.push_back(id);
    return ids;
}

bool Loads::is_even() const {
    return std::all_of(loads_.begin(), loads_.end(), [this](const auto& one) {
        const double off = excess(one.second);
        return std::abs(off) <= 0.025 * (one.second.held - off);
    });
}

bool Loads::has_gap_within_zone() const {
    const bool relays = loads_.size() > kUnrestrictedServersMax;
    for (const auto& [from, source] : loads_) {
        const std::vector<NodeId> holders{from};
        for (const auto& [to, target] : loads_) {
            if (excess(source) - excess(target) > kWorthwhileGap * source.held &&
                (relays || (excess(source) > 0 && excess(target) < 0)) &&
                domains_.crowding(holders, to).first != 0)
                return true;
        }
    }
    return false;
}

uint64_t Loads::excess_bytes() const {
    double sum = 0;
    for (const auto& [id, load] : loads_) sum += std::max(excess(load), 0.0);
    return static_cast<uint64_t>(sum);
}

std::pair<double, double> Loads::least_and_most_used() const {
    double least = loads_.empty() ? 0 : HUGE_VAL, most = 0;
    for (const auto& [id, load] : loads_) {
        least = std::min(least, load.held / load.total);
        most = std::max(most, load.held / load.total);
    }
    return {least, most};
}

bool Loads::costs_zone(const std::vector<NodeId>& members, const Move& move) const {
    const auto zone = [this](NodeId node) {
        return loads_.contains(node) ? loads_.at(node).zone : "";
    };
    const auto shares_zone = [&](NodeId one) {
        return !zone(one).empty() && std::ranges::any_of(members, [&](NodeId other) {
            return other != move.from && zone(other) == zone(one);
        });
    };
    return shares_zone(move.to) && !shares_zone(move.from);
}

bool Loads::is_downhill(const Move& move, uint64_t bytes) const {
    return loads_.contains(move.from) && loads_.contains(move.to) &&
           excess(loads_.at(move.from)) - excess(loads_.at(move.to)) > static_cast<double>(bytes);
}

// The nodes that may take the place of `from`. The result can include `from` itself.
std::vector<NodeId> Loads::successors(const std::vector<NodeId>& members,
                                      NodeId from,
                                      const std::vector<NodeId>& targets) const {
    std::vector<NodeId> eligible{from}, others = members;
    std::erase(others, from);
    for (NodeId to : targets) {
        if (loads_.contains(to) && std::ranges::count(members, to) == 0) eligible.push_back(to);
    }
    const auto worsens = [&](NodeId to) { return domains_.worsens(members, from, to); };
    if (loads_.size() <= kUnrestrictedServersMax || others.empty()) {
        std::erase_if(eligible, worsens);
        return eligible;
    }
    for (;;) {  // testing only the neighbors is much cheaper than testing all
        std::vector<NodeId> near = ring_neighbors(others, eligible);
        const auto unfit = std::ranges::find_if(near, worsens);
        if (unfit == near.end()) return near;
        std::erase(eligible, *unfit);
    }
}

// A move counts only if the gap between its two nodes is larger than the chunk. Each move then
// lowers the sum of the squares of all excesses, so that a rebalance ends.
std::optional<Loads::Move> Loads::best_move(const std::vector<NodeId>& members,
                                            uint64_t bytes,
                                            const std::vector<NodeId>& targets) const {
    std::optional<Move> best;
    double widest = static_cast<double>(bytes) + 0.5;
    for (NodeId from : members) {
        const auto source = loads_.find(from);
        if (bytes == 0 || source == loads_.end()) continue;
        for (NodeId to : successors(members, from, targets)) {
            const Load& target = loads_.at(to);
            const double gap = excess(source->second) - excess(target);
            const bool is_direct = excess(source->second) > 0 && excess(target) < 0;
            // Data reaches a server only through its neighbors, which are then refilled in turn.
            const bool is_relayed = loads_.size() > kUnrestrictedServersMax &&
                                    gap > kWorthwhileGap * source->second.held;
            if (gap <= widest || !(is_direct || is_relayed)) continue;
            widest = gap;
            best = {from, to};
        }
    }
    return best;
}

}  // namespace lumeofs::metad

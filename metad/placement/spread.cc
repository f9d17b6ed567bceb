// SPDX-License-Identifier: Apache-2.0
#include "metad/placement/spread.h"

#include <algorithm>
#include <cmath>
#include <set>
#include <tuple>

namespace lumeofs::metad {
namespace {

// Weighted rendezvous hashing: the lowest value wins, in proportion to the weight.
double rendezvous(uint64_t seed, NodeId node, uint64_t weight) {
    constexpr uint64_t kSteps = uint64_t{1} << 32;
    const double uniform = static_cast<double>(Prng(seed + node.value).between(1, kSteps)) / kSteps;
    return -std::log(uniform) / static_cast<double>(std::max<uint64_t>(weight, 1));
}

}  // namespace

FailureDomains::FailureDomains(const std::vector<Candidate>& servers) {
    for (const Candidate& one : servers) add(one.node, one.zone, one.host);
}

void FailureDomains::add(NodeId node, const std::string& zone, const std::string& host) {
    const auto first = [node](std::map<std::string, NodeId>& known, const std::string& name) {
        return name.empty() ? node : known.try_emplace(name, node).first->second;
    };
    locations_[node] = {first(zones_, zone.empty() ? host : zone), first(hosts_, host)};
}

FailureDomains::Location FailureDomains::location(NodeId node) const {
    const auto found = locations_.find(node);
    return found == locations_.end() ? Location{node, node} : found->second;
}

Crowding FailureDomains::crowding(const std::vector<NodeId>& holders,
                                  NodeId node,
                                  NodeId leaving) const {
    const Location own = location(node);
    Crowding shared;
    for (const NodeId holder : holders) {
        if (holder == node || holder == leaving) continue;
        const Location other = location(holder);
        if (other.zone == own.zone) ++shared.first;
        if (other.host == own.host) ++shared.second;
    }
    return shared;
}

size_t FailureDomains::most_in_one_zone(const std::vector<NodeId>& holders) const {
    size_t most = 0;
    for (const NodeId node : holders) most = std::max(most, crowding(holders, node).first + 1);
    return most;
}

bool FailureDomains::matter() const {
    std::set<NodeId> zones, hosts;
    for (const auto& [node, where] : locations_) {
        zones.insert(where.zone);
        hosts.insert(where.host);
    }
    const auto is_uneven = [this](size_t count) { return count > 1 && count < locations_.size(); };
    return is_uneven(zones.size()) || is_uneven(hosts.size());
}

// The choice of the move may be tuned. Whether there is one must not change without a new cluster
// format, or metads of different releases would index different chunks.
std::optional<std::pair<NodeId, NodeId>> FailureDomains::improvement(
    const std::vector<NodeId>& holders,
    const std::vector<Candidate>& targets,
    uint64_t seed) const {
    seed = Prng(~seed).next();
    for (const NodeId holder : holders) seed += Prng(holder.value).next();
    std::vector<std::tuple<Crowding, double, NodeId>> sources;
    for (const NodeId holder : holders) {
        if (const Crowding shared = crowding(holders, holder); shared != Crowding())
            sources.emplace_back(shared, rendezvous(seed, holder, 1), holder);
    }
    if (sources.empty()) return std::nullopt;
    std::ranges::sort(sources, std::greater());
    std::map<NodeId, size_t> in_zone, on_host;
    for (const NodeId holder : holders) {
        ++in_zone[location(holder).zone];
        ++on_host[location(holder).host];
    }
    const auto count = [](const std::map<NodeId, size_t>& counts, NodeId domain) {
        return counts.contains(domain) ? counts.at(domain) : 0;
    };
    std::vector<std::tuple<const Candidate*, Location, Crowding>> places;
    for (const Candidate& to : targets) {
        if (!to.usable || std::ranges::count(holders, to.node) != 0) continue;
        const Location where = location(to.node);
        places.emplace_back(
            &to, where, Crowding(count(in_zone, where.zone), count(on_host, where.host)));
    }
    for (const auto& [before, order, from] : sources) {
        const Location left = location(from);
        std::tuple best(before, -1.0, NodeId());
        for (auto [to, where, after] : places) {
            if (where.zone == left.zone) --after.first;
            if (where.host == left.host) --after.second;
            if (after < before)
                best = std::min(
                    best, std::tuple(after, rendezvous(seed, to->node, to->total_bytes), to->node));
        }
        if (const NodeId to = std::get<NodeId>(best)) return std::pair(from, to);
    }
    return std::nullopt;
}

}  // namespace lumeofs::metad

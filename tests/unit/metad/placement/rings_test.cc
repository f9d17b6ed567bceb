// SPDX-License-Identifier: Apache-2.0
// Replica sets among 100 servers. With LUMEO_LONG, the cases print the figures of the manual.
#include <doctest/doctest.h>
#include <fmt/format.h>

#include <algorithm>
#include <cstdlib>
#include <set>

#include "common/base/limits.h"
#include "metad/placement/moves.h"

namespace lumeofs::metad {
namespace {

struct Fleet {
    // Half full. `zones` 0: each server is its own. Every second server is `ratio` times as large.
    Fleet(size_t width, uint64_t zones, uint64_t ratio = 1) {
        const uint64_t count = std::getenv("LUMEO_LONG") != nullptr ? 100'000 : 6'000;
        for (uint64_t i = 0; i < 100; ++i) {
            const uint64_t bytes =
                count * width / 25 / (1 + ratio) * (i % 2 == 0 ? 1 : ratio) * kChunkSize;
            servers.push_back(
                {NodeId{i + 1}, zones == 0 ? "" : std::to_string(i % zones), bytes, bytes, true});
        }
        while (chunks.size() < count) {
            chunks.push_back(choose_nodes(servers, width, {}, prng));
            for (const NodeId node : chunks.back())
                servers[node.value - 1].free_bytes -= kChunkSize;
        }
    }
    // Of all triples of servers, those that hold three copies of one chunk.
    double fatal_percent() const {
        std::set<std::tuple<NodeId, NodeId, NodeId>> triples;
        for (std::vector<NodeId> set : std::set(chunks.begin(), chunks.end())) {
            std::ranges::sort(set);
            for (auto a = set.begin(); a != set.end(); ++a) {
                for (auto b = a + 1; b != set.end(); ++b) {
                    for (auto c = b + 1; c != set.end(); ++c) triples.emplace(*a, *b, *c);
                }
            }
        }
        const auto n = static_cast<double>(std::ranges::count_if(servers, &Candidate::usable));
        return 100 * static_cast<double>(triples.size()) / (n * (n - 1) * (n - 2) / 6);
    }
    Loads loads() const {
        Loads all;
        for (const Candidate& one : servers) {
            if (one.usable) all.add_node(one.node, one.zone, one.total_bytes);
        }
        for (const auto& set : chunks) {
            for (const NodeId node : set) all.add_copy(node, kChunkSize);
        }
        return all;
    }
    void check(std::string_view name, double fatal_percent_max) const {
        std::map<NodeId, std::set<NodeId>> partners;
        for (const auto& set : chunks) {
            for (const NodeId node : set) partners[node].insert(set.begin(), set.end());
        }
        size_t fewest = SIZE_MAX, sum = 0;
        for (const auto& [node, with_itself] : partners) {
            fewest = std::min(fewest, with_itself.size() - 1);
            sum += with_itself.size() - 1;
        }
        const auto used = loads().least_and_most_used();
        const std::string figures = fmt::format(
            "{}: {:.2f}% fatal triples; {} sources, at least {}; {:.1f} to {:.1f}% full",
            name,
            fatal_percent(),
            sum / partners.size(),
            fewest,
            100 * used.first,
            100 * used.second);
        if (std::getenv("LUMEO_LONG") != nullptr) fmt::print("{}\n", figures);
        INFO(figures);
        CHECK(fatal_percent() < fatal_percent_max);
        CHECK(fewest >= 15);
        CHECK(used.second - used.first < 0.15);
    }

    Prng prng{1};
    std::vector<Candidate> servers;
    std::vector<std::vector<NodeId>> chunks;
};

TEST_CASE("replica sets: they are few, and servers still have many sources and fill evenly") {
    Fleet(3, 0).check("3 replicas", 0.6);
    Fleet(3, 5).check("3 replicas, 5 zones", 1);
    Fleet(3, 0, 4).check("3 replicas, sizes 1:4", 0.6);
    Fleet(6, 0).check("ec:4+2", 6);
}

TEST_CASE("replica sets: they stay few through repair and a rebalance") {
    Fleet fleet(3, 0);
    for (uint64_t dead = 1; dead <= 10; ++dead) {
        fleet.servers[dead - 1].usable = false;
        for (auto& set : fleet.chunks) {
            if (std::erase(set, NodeId{dead}) == 0) continue;
            set.push_back(choose_nodes(fleet.servers, 1, set, fleet.prng).at(0));
            fleet.servers[set.back().value - 1].free_bytes -= kChunkSize;
        }
    }
    fleet.check("10 servers lost", 1);
    const uint64_t bytes = fleet.servers[0].total_bytes;
    for (uint64_t id = 101; id <= 110; ++id)
        fleet.servers.push_back({NodeId{id}, "", bytes, bytes, true});
    Loads loads = fleet.loads();
    const std::vector<NodeId> targets = loads.nodes();
    const uint64_t needed = loads.excess_bytes() / kChunkSize;
    uint64_t moves = 0;
    for (size_t i = 0; i < 4 * fleet.chunks.size() && !loads.is_even(); ++i) {
        auto& set = fleet.chunks[i % fleet.chunks.size()];
        const auto move = loads.best_move(set, kChunkSize, targets);
        if (!move) continue;
        loads.apply(*move, kChunkSize);
        std::ranges::replace(set, move->from, move->to);
        ++moves;
    }
    CHECK(loads.is_even());
    CHECK(moves < 2 * needed);
    fleet.check(fmt::format("and replaced, with {} moves for {}", moves, needed), 1.5);
}

}  // namespace
}  // namespace lumeofs::metad

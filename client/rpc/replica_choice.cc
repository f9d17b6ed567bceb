// SPDX-License-Identifier: Apache-2.0
#include "client/rpc/replica_choice.h"

#include <algorithm>
#include <vector>

namespace lumeofs::client {
namespace {

constexpr Nanos kSlowFactor = 3;
constexpr Nanos kSlowMargin = kMillisecond;
constexpr Nanos kSeekMin = 3 * kMillisecond;
constexpr uint64_t kTurnsPerProbe = 17;  // 2% of the reads, with three replicas

size_t size_class(uint64_t bytes) { return size_t{bytes > 64 << 10} + size_t{bytes > 256 << 10}; }

// A single late reply does not make a replica slow, and a few quick probes restore it.
Nanos next_mean(Nanos mean, Nanos latency) {
    if (mean == 0) return std::max<Nanos>(latency, 1);
    return mean + (latency < mean ? (latency - mean) / 2 : std::min((latency - mean) / 8, mean));
}

}  // namespace

Nanos ReplicaChoice::expected(const ReadLatencies& of_chunk, uint64_t node, uint64_t bytes) const {
    for (const ReadLatencies* known : {&of_chunk, &of_servers_}) {
        const auto means = known->find(node);
        if (means != known->end() && means->second[size_class(bytes)] != 0)
            return means->second[size_class(bytes)];
    }
    return 0;
}

void ReplicaChoice::note(ReadLatencies& of_chunk, uint64_t node, uint64_t bytes, Nanos latency) {
    const Nanos before = expected(of_chunk, node, bytes);
    of_chunk[node][size_class(bytes)] = next_mean(before, latency);
    Nanos& of_server = of_servers_[node][size_class(bytes)];
    of_server = next_mean(of_server, latency);
}

uint64_t ReplicaChoice::pick(const ReadLatencies& of_chunk,
                             std::span<const uint64_t> nodes,
                             uint64_t bytes,
                             uint64_t turn) {
    Nanos best = expected(of_chunk, nodes.front(), bytes);
    for (const uint64_t node : nodes.subspan(1)) {
        if (const Nanos mean = expected(of_chunk, node, bytes); mean != 0)
            best = std::min(best, mean);
    }
    const auto is_slow = [&](uint64_t node) {
        return expected(of_chunk, node, bytes) > std::max(kSlowFactor * best, best + kSlowMargin);
    };
    if (!is_slow(nodes.front())) {
        // A local replica always comes first, so the others would never be measured.
        const bool seeks = size_class(bytes) == 0 && best > kSeekMin;
        if (!seeks || ++slow_turns_ % kTurnsPerProbe != 0) return nodes.front();
        return nodes[slow_turns_ / kTurnsPerProbe % nodes.size()];
    }
    if (++slow_turns_ % kTurnsPerProbe == 0) return nodes.front();
    std::vector<uint64_t> fast(nodes.begin(), nodes.end());
    std::erase_if(fast, is_slow);
    return fast[turn % fast.size()];
}

}  // namespace lumeofs::client

// SPDX-License-Identifier: Apache-2.0
// ReplicaChoice: keeps reads away from replicas that are much slower than the best one.
//
// A replica lies on one disk, so its mean latency describes that disk. Until a replica was read,
// the mean of its server stands in. Replicas of similar speed keep equal shares, so that clients do
// not all rush to the best. A slow one still gets a few reads, which show when it has recovered.
// Pure; guarded by its owner.
#pragma once

#include <array>
#include <cstdint>
#include <map>
#include <span>

#include "common/base/limits.h"

namespace lumeofs::client {

// Mean latencies by node, for small, medium and large reads; 0: unknown.
using ReadLatencies = std::map<uint64_t, std::array<Nanos, 3>>;

class ReplicaChoice {
public:
    void note(ReadLatencies& of_chunk, uint64_t node, uint64_t bytes, Nanos latency);
    // The first of `nodes`, unless it is slow. Then `turn` selects one of the fast ones.
    uint64_t pick(const ReadLatencies& of_chunk,
                  std::span<const uint64_t> nodes,
                  uint64_t bytes,
                  uint64_t turn);

private:
    Nanos expected(const ReadLatencies& of_chunk, uint64_t node, uint64_t bytes) const;

    ReadLatencies of_servers_;
    uint64_t slow_turns_ = 0;
};

}  // namespace lumeofs::client

// SPDX-License-Identifier: Apache-2.0
// Stripe: a chunk as K data shards and M parities, each on a node of its own.
//
// Data shard i is the i-th K-th of the chunk in whole blocks, the last one filled up with holes.
// Block b of a parity is made of block b of all data shards (common/coding). The id comes from the
// counter of chunks and names one attempt: the bytes under it never change, so shards need no
// epoch, no primary and no lease [87 two attempts]. Plain values; pure.
#pragma once

#include <algorithm>
#include <memory>
#include <vector>

#include "common/base/ids.h"
#include "common/base/limits.h"
#include "common/base/result.h"
#include "common/wire/file_position.h"
#include "common/wire/messages.h"

namespace lumeofs {

inline constexpr uint32_t kMaxShards = 16;
// A node stores and reports its shard with one of these for an epoch.
inline constexpr Epoch kShardBegun{1}, kShardWhole{2};

struct Stripe {
    ChunkId id;
    uint32_t k = 0;
    uint32_t blocks = 0;        // of the chunk; 0 until it is encoded
    std::vector<NodeId> nodes;  // by shard
    ChunkId chunk = {};
    Epoch sealed = {};           // in which the chunk was encoded
    FilePosition position = {};  // only between chunkds

    uint32_t width() const { return static_cast<uint32_t>(nodes.size()); }
    uint32_t m() const { return width() - k; }
    uint32_t part() const { return (blocks + k - 1) / k; }  // blocks of each shard
    uint64_t part_bytes() const { return part() * kBlockSize; }
    // Behind the end of the chunk any shard will do.
    uint32_t shard_at(uint64_t offset) const {
        return static_cast<uint32_t>(std::min<uint64_t>(offset / part_bytes(), k - 1));
    }
    // width() if it has none.
    uint32_t shard_of(NodeId node) const {
        return static_cast<uint32_t>(std::find(nodes.begin(), nodes.end(), node) - nodes.begin());
    }
    bool lies_on(NodeId node) const { return shard_of(node) < width(); }
    bool is_possible() const;
};

std::unique_ptr<wire::StripeT> to_wire_ptr(const Stripe& stripe);
// corrupt: there is none, or it cannot be.
Result<Stripe> stripe_of(const wire::StripeT* stripe);

}  // namespace lumeofs

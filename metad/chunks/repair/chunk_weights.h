// SPDX-License-Identifier: Apache-2.0
// The space that chunks count for in a rebalance.
//
// Only a chunkd knows how far relatives have diverged, so one holder of each is asked for its share
// of the blocks. A chunk that shares little moves alone. The others move with the newest relative
// that has the same holders. single-thread: the metad loop.
#pragma once

#include <map>
#include <optional>
#include <vector>

#include "metad/chunks/repair/errands.h"

namespace lumeofs::metad {

class ChunkWeights {
public:
    explicit ChunkWeights(Chunkds& chunkds) : chunkds_(chunkds) {}

    // False: measurements of these chunks are still under way.
    bool measure(const std::vector<ChunkRow>& rows);
    void measured(ChunkId chunk, const Result<uint32_t>& millionths);
    void clear();
    bool is_measuring() const { return !asked_.empty(); }
    bool empty() const { return shares_.empty(); }

    // On each holder.
    uint64_t stored_bytes(const ChunkRow& row) const;
    // With its companions; 0 if it moves with a newer chunk.
    uint64_t moved_bytes(const ChunkRow& row) const;
    // The relatives that move with it, among the nearest `per_side`.
    std::vector<ChunkRow> companions(const ChunkRow& row, uint32_t per_side) const;

private:
    std::optional<double> share(ChunkId chunk) const;
    bool has_newer_companion(const ChunkRow& row) const;

    Chunkds& chunkds_;
    LeaderCore& leader_ = chunkds_.leader;
    std::map<ChunkId, std::optional<double>> shares_;  // nothing: the measurement failed
    std::map<ChunkId, Errand> asked_;
    Nanos progress_at_ = 0;
};

}  // namespace lumeofs::metad

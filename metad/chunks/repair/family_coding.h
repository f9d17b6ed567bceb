// SPDX-License-Identifier: Apache-2.0
// Lays out a new stripe like those of related chunks. With the same nodes in the same order and
// the same number of blocks, unchanged rows give equal shards, which each store shares. Pure.
#pragma once

#include <vector>

#include "metad/namespace/tables/rows.h"
#include "metad/placement/allocator.h"

namespace lumeofs::metad {

// The least number of blocks. Stripes of different layouts share nothing, so a file that has grown
// between its versions gets the layout of a full chunk, which it cannot outgrow. Nothing: that
// layout would not save space yet.
std::optional<uint32_t> plan_blocks(const ChunkRow& row,
                                    const std::vector<ChunkRow>& relatives,
                                    uint32_t k,
                                    uint32_t m);

// Sets k, nodes and the least number of blocks. No nodes: there are too few candidates.
Stripe plan_stripe(const ChunkRow& row,
                   const std::vector<ChunkRow>& relatives,
                   uint32_t k,
                   uint32_t m,
                   const std::vector<Candidate>& candidates,
                   Prng& prng);

}  // namespace lumeofs::metad

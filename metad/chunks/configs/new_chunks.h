// SPDX-License-Identifier: Apache-2.0
// The leader's part in an Allocate: where copies of frozen chunks go, and who hears of new chunks.
// single-thread: the metad loop.
#pragma once

#include <memory>
#include <vector>

#include "metad/chunks/state/chunkds.h"

namespace lumeofs::metad {

using Placements = std::vector<std::unique_ptr<wire::PlacementT>>;

// The nodes for these pieces, by the policy of the inode `like`.
Status place_chunks(Chunkds& chunkds,
                    InodeId like,
                    const std::vector<uint32_t>& indices,
                    Placements* placements);
// The copy of a frozen chunk is made where its bytes are.
void place_copies(Chunkds& chunkds, InodeId ino, Placements* placements);
// Places the spares that `op` asks for, and withdraws its spare if a member is not responding.
void prepare_spares(Chunkds& chunkds, InodeId like, wire::AllocateT* op, Placements* placements);
// Those of the reply to an Allocate, or to a batch.
void announce_chunks(Chunkds& chunkds, const wire::MetaReplyT& reply);

}  // namespace lumeofs::metad

// SPDX-License-Identifier: Apache-2.0
// Spare chunks: allocated ahead, so that a client can write a new file's data while the file's
// Allocate is still being committed.
//
//   I33  A spare chunk enters one file of the session that it was made for, with its bytes
//        unchanged, or it is deleted. A write to it counts only after it has entered the file.
//
// Until then it belongs to a nameless file that nobody has open, with that session as its grower.
// The leader frees such a file like any orphan, so spares need no release and no recovery. It waits
// for up to a minute while the session can use them. single-thread: the metad loop.
#pragma once

#include <optional>

#include "common/wire/bounds.h"
#include "metad/namespace/ops/op.h"

namespace lumeofs::metad {

// The placements of an Allocate's spares have the indices from this one on.
inline constexpr uint32_t kFirstSpareIndex = 1;

// The number of spares to make for `op`.
inline uint32_t spares_wanted(const wire::AllocateT& op) {
    return op.first == 0 && op.count == 1 ? std::min(op.spares, kMaxSparesPerAllocate) : 0;
}

// True for a holder of spares, and for an unlinked, empty file without permissions.
bool may_hold_spares(const wire::AttrT& file);
// An empty holder of spares. The caller adds chunks and updates it.
InodeRow make_spare_holder(OpContext& ctx);
// Takes the chunk from its holder and makes `file` its owner; the caller maps it at index 0.
// Nothing: it is no longer a spare of this session, or does not suit the file.
std::optional<ChunkRow> take_spare(OpContext& ctx, ChunkId id, const InodeRow& file);

}  // namespace lumeofs::metad

// SPDX-License-Identifier: Apache-2.0
// The messages of the mirror, which few rooms need, and the bounds of its pages. Pure.
#pragma once

#include "common/base/limits.h"
#include "schema/mirror_generated.h"

namespace lumeofs::wire {

inline constexpr size_t kMirrorRowsPerPage = 256;
inline constexpr size_t kMirrorPiecesPerPage = 64;
// A page ends with the row that passes one of these.
inline constexpr size_t kMirrorPageBytes = 192 * 1024;
inline constexpr uint64_t kMirrorDataPerPage = 4 * kChunkSize;

// The "mount path" of the daemon's sessions.
inline constexpr const char* kMirrorSessionName = "lumeofs-mirror";

inline size_t rows_of(const MirrorPageT& page) {
    return page.inodes.size() + page.xattrs.size() + page.pieces.size() + page.names.size();
}

// Nothing has changed since the common cut, and nothing will.
inline bool is_final(const MirrorStateT& state, Nanos fence_ns) {
    return fence_ns != 0 && state.common.fence_ns() == fence_ns && state.pending.snapshot() == 0;
}

}  // namespace lumeofs::wire

// SPDX-License-Identifier: Apache-2.0
// The state of this site's mirror, and the pages that it has staged: rows only, no policy.
//
// The state is the word of one directive. A second one is there while a cut is being applied, so
// that a leader sees that at no cost. Pages and their chunks are the xattrs and the pieces of an
// inode number that has no row: so they are replicated, counted and cleaned up as all others are.
// single-thread: the metad loop.
#pragma once

#include "common/wire/mirror.h"
#include "metad/namespace/tables/tables.h"

namespace lumeofs::metad {

// Each site gives the inode numbers of its own lane (M5). The first site has lane 0.
inline constexpr int kLaneShift = 40;
inline constexpr uint64_t kLanes = uint64_t{1} << (kCounterBits - kLaneShift);

wire::MirrorStateT load_mirror(Tables& t);
void save_mirror(Tables& t, const wire::MirrorStateT& mirror);
Nanos write_fence_since(Tables& t);  // 0: it is not set
bool is_mirror_cut(Tables& t, uint64_t snapshot);

inline std::string page_name(uint32_t page) { return std::to_string(page); }
inline uint32_t staged_index(uint32_t page, size_t piece) {
    return static_cast<uint32_t>(page * wire::kMirrorPiecesPerPage + piece);
}
// Empty if there is none.
wire::MirrorPageT load_page(Tables& t, const wire::MirrorStateT& mirror, uint32_t page);

}  // namespace lumeofs::metad

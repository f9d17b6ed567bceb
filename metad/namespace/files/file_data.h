// SPDX-License-Identifier: Apache-2.0
// The data of a file, its places and its end: map rows, shrink marks, tails, garbage.
//
// Rules kept here, used by all operations:
// - A chunk whose last map row goes becomes garbage at every node that may hold a copy (I6).
// - A range of the map with more than a few rows is not deleted but hidden by a clean-up entry, in
//   O(1); ApplyCleanup steps delete the rows [40].
// - Cutting a chunk in the middle raises its epoch and appends a mark [6]. Marks ascend in epoch
//   and in offset: an older mark at or behind a newer one says nothing any more and is dropped.
// - A frozen chunk never changes: a cut only shortens the map row's view of it (valid_to), and a
//   writer gets a copy (ops/allocate.cc). A chunk is sealed when it gets a second reference, and
//   opened only with a mark: no reader of another file keeps a grant that shows later writes
//   [84 a late reader of a shared chunk].
// - Cutting the tail of a grower that did not end cleanly hides what it may have written beyond the
//   committed size, or, for a file that was moving out, all its chunks [7, 34].
// single-thread: the metad loop.
#pragma once

#include <optional>
#include <vector>

#include "metad/namespace/ops/op.h"
#include "metad/namespace/tables/live_map.h"

namespace lumeofs::metad {

inline constexpr uint32_t kLastChunkIndex = UINT32_MAX - 1;
// Map rows that a command deletes at once; longer ranges are hidden and cleaned up later.
inline constexpr uint32_t kDirectDropMax = 6;
// Most rows that freeing one inode or cutting one tail can change: 6 chunks with 8 members, a
// joiner and 8 absent copies each, and some xattrs, are below it.
inline constexpr uint64_t kRowsPerFreeMax = 240;
// Twice: its origin may go with a chunk.
inline constexpr uint64_t kRowsPerChunkDropMax = 2 * (3 + 2 * (2 * kMaxReplicas + 1));

// Bytes of piece `index` that are below `size`.
uint64_t bytes_below(uint64_t size, uint32_t index);

// The chunk's bytes are not this map row's alone to change.
bool is_frozen(Tables& t, const MapRow& map, const ChunkRow& chunk);
// I17: only then does a grant give the right to write.
bool is_writable(Tables& t, const MapRow& map, const ChunkRow& chunk);
// The chunk has room for a mark at `offset`.
bool can_mark(const ChunkRow& chunk, uint64_t offset);
// The map row shows nothing from `offset` on. Unless it is frozen it is writable afterwards, and
// the chunk needs room for a mark.
void mark_chunk(OpContext& ctx, const MapRow& map, uint64_t offset);

// One more row names the chunk of `map`, which is sealed from now on (I20).
void add_reference(OpContext& ctx, const MapRow& map);
// One less; the last one leaves garbage.
void drop_chunk_reference(OpContext& ctx, ChunkId id);
// A live map row gets another chunk, whose reference the caller has counted, or another valid_to.
void replace_map_row(OpContext& ctx, const MapRow& before, MapRow after);
// Deletes one map row (live or not) and what only it referred to.
void drop_map_row(OpContext& ctx, const MapRow& row);
// No data in pieces [first, last] of `row` from now on. Changes `row` (caller saves it).
void drop_range(OpContext& ctx, InodeRow& row, uint64_t first, uint64_t last);

// Errc::busy if the chunk at the cut has no room for another mark. Changes nothing.
Errc can_cut(Tables& t, const InodeRow& row, uint64_t size);
// Everything from `size` on is gone. Requires: can_cut. Changes `row` (caller saves it).
void cut_data(OpContext& ctx, InodeRow& row, uint64_t size);

// The grower of `row`, if it is another session than `session` (then its tail must be cut first).
std::optional<GrowerRow> foreign_grower(Tables& t, InodeId ino, SessionId session);
Errc can_cut_tail(Tables& t, const InodeRow& row);
// The tail of an unclean grower. Requires: can_cut_tail. Changes `row` (caller saves it).
void cut_tail(OpContext& ctx, InodeRow& row);
// A grower of a session that is gone, not cut yet: no grants.
bool tail_uncut(Tables& t, InodeId ino);

// Every change of a file's contents calls this, so that a returning writer sees the conflict.
void count_data_change(Tables& t, InodeRow& row);

// Old metadata is adopted: the chunk may have bytes that were appended since.
void cut_behind_end(OpContext& ctx, const ChunkRow& chunk);

// Sets the size and the totals with it.
void set_size(Tables& t, InodeRow& row, uint64_t size);
// Of the piece `index`, if that is still this chunk.
void set_blocks(Tables& t, InodeRow& row, uint32_t index, ChunkId chunk, uint32_t blocks);
void set_inline(Tables& t, const InodeRow& row, uint64_t old_bytes, View data);

// The inode and all that hangs on it, unless the trash keeps it. Requires: no name, no orphan row.
void free_inode(OpContext& ctx, InodeRow row);

// A grant as a message; write_limit as said at StateMachine::grant_for.
wire::ChunkGrantT make_grant(Tables& t,
                             const InodeRow& row,
                             const MapRow& map,
                             const ChunkRow& chunk,
                             SessionId session,
                             bool writable,
                             bool is_grower);

}  // namespace lumeofs::metad

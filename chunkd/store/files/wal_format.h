// SPDX-License-Identifier: Apache-2.0
// Layout of the log (WAL) of one disk.
//
// DIR/wal/NNNN are segments of one fixed size, made once and then recycled: what is behind the last
// batch of a segment is old. A segment is filled with batches; each starts at a multiple of 4096
// and is never cut in two. A batch:
//   0 u32 magic "LWB1"           4 u32 bytes of header and records (not padded)
//   8 u64 number, +1 each       16 u64 link = `sum` of the batch before
//  24 u64 synced_upto: every batch up to this number was synced before this one was written
//  32 u32 records               36 u32 images
//  40 u64 zero                  48 u64 zero
//  56 u64 sum = XXH3-64, seeded with the disk's uuid, of header (this field as 0) and records
//  64 records (log_record.h), zeros to a multiple of 4096, then the images, 4096 bytes each, in
//     the order in which the runs of the records name them (their salted checksums are there)
// The index names the batch after which replay starts (number, link, segment, offset).
//
// Replay follows the chain: batch n+1 stands behind batch n or at the start of any segment, has
// that number and links to n. Old batches in recycled segments have the wrong number or link. A
// batch is whole if its sum, and the checksums of its images and of what it wrote straight home,
// match. If the chain stops at number n, the question is whether n was torn by a crash or has
// been lost since [43]. Witnesses say how far the log was synced: every valid batch of any
// segment (synced_upto), the index (at the last checkpoint), DIR/witness (half a second after the
// last write), and metad, which is told with each heartbeat and knows a whole disk that was put
// back to an earlier state. If one of them says n or more, then n may have been acknowledged:
// every copy on the disk is in doubt, the log goes on above the highest number that anybody
// knows, and the index is written at once, so that replay begins behind the gap. Else n is torn,
// and nobody was told about it; damage of the last half second looks the same, and is found out
// when the members of its chunks compare their ends. A batch without records only says
// synced_upto: a checkpoint writes one before it overwrites home blocks that a batch may have
// written directly. Crash argument: a batch is acknowledged after the sync that covers it, and
// batch n is synced before any witness says n. So after a crash alone no witness says more than
// is there, and an acknowledged batch is whole; after damage we say so; an unacknowledged batch
// is taken whole or not at all.
#pragma once

#include <cstdint>

namespace lumeofs::store {

inline constexpr uint32_t kBatchMagic = 0x3142574C;  // "LWB1"
inline constexpr uint32_t kBatchHeaderBytes = 64;
inline constexpr uint32_t kBatchSumAt = 56;

// Place of an image.
struct WalPlace {
    uint32_t slot = 0;  // number of the segment file
    uint32_t offset = 0;
};

// The end of the chain: what comes next has `number`, links to `link`, and stands at `place` (or at
// the start of another segment).
struct WalHead {
    uint64_t number = 1;
    uint64_t link = 0;
    WalPlace place;
};

}  // namespace lumeofs::store

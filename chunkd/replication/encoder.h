// SPDX-License-Identifier: Apache-2.0
// Encoder: the primary of a sealed chunk makes a stripe of it.
//
// It reads only while it serves under the seal's epoch with nothing in doubt. Every member has
// adopted the seal then, and no write of an older epoch can be answered any more
// [88 a seal that nobody has heard].
//
// It goes row by row: K cells are read, the parities are computed, one cell is made again of them
// and compared, and the row is durable on all nodes before the next begins. Rows of holes are left
// out. The table comes last. The first error ends the job: metad begins anew with another id.
// single-thread: the chunkd loop.
#pragma once

#include "chunkd/replication/shards/shards.h"

namespace lumeofs::replication {

class Driver;

// `done` gets the blocks of the chunk, when all shards are whole and durable.
// Errc::mlink: it shares too many blocks with chunks that the order does not count.
void encode_chunk(Driver& driver, const wire::OrderT& order, Stripe stripe, CountDone done);

}  // namespace lumeofs::replication

// SPDX-License-Identifier: Apache-2.0
// The replicated index of chunks whose copies share a zone or host (docs/design/PLACEMENT.md).
//
//   I40  A chunk is listed as spreadable if a move to a chunkd that is not removed would reduce its
//        crowding, and as exposed if one zone has more of its shards than it has parity shards.
//        This holds up to the position of a pending walk. The counts match the rows.
//
// Apply tests each chunk whose holders have changed. A change of the zones or hosts starts a walk
// of all chunks, which ApplyDue advances. The index does not depend on which servers are online.
// single-thread: the metad loop.
#pragma once

namespace lumeofs::metad {

struct Tables;

void update_crowding(Tables& t);      // after each command
void walk_crowding(Tables& t);        // one step, if a walk is pending
bool is_crowding_indexed(Tables& t);  // reads all chunks

}  // namespace lumeofs::metad

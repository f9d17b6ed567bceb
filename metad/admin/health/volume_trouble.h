// SPDX-License-Identifier: Apache-2.0
// What the volumes add to the facts and the problems of a cluster. PURE.
//
// In doubt a node may not go: the count of chunks is whole only if each volume has a leader that
// has counted, and knows in its own log of every chunkd that is leaving, in maintenance or away.
#pragma once

#include "metad/admin/health/diagnose.h"

namespace lumeofs::metad {

struct Watched {
    std::vector<NodeId> away, leaving, resting;
};
// Gives why it is not whole then, or "".
std::string add_counts(const std::vector<VolumeFacts>& volumes,
                       const Watched& nodes,
                       ChunkCount* count);

void look_at_volumes(const Facts& facts, std::vector<Problem>& found);
// How many more of its metads may fail while it serves.
size_t spare_seats(const VolumeFacts& volume);
// A volume that would have no majority without it, as a sentence; "" if there is none.
std::string why_volumes_need(const Facts& facts, NodeId metad);

}  // namespace lumeofs::metad

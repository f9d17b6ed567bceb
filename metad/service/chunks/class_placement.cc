// SPDX-License-Identifier: Apache-2.0
#include "metad/service/chunks/class_placement.h"

#include <algorithm>

namespace lumeofs::metad {

ClassSpace class_space(const Leader& leader, NodeId node, StorageClass wanted) {
    const LiveNode* live = leader.nodes.find(node);
    return live ? class_space(live->disks, wanted) : ClassSpace();
}

double used_share(const ClassSpace& space) {
    if (space.disks == 0) return 0;
    return 1 - static_cast<double>(space.free) / static_cast<double>(space.used + space.free + 1);
}

bool takes_moves(const ClassSpace& space) {
    return space.free >= std::max(2 * kChunkSize, (space.used + space.free) / 20);
}

std::vector<Candidate> for_class(const Leader& leader,
                                 StorageClass wanted,
                                 std::vector<Candidate> candidates) {
    if (!wanted) return candidates;
    for (Candidate& one : candidates) {
        const ClassSpace space = class_space(leader, one.node, wanted);
        one.lacks_class = space.free < kChunkSize;
        if (one.lacks_class) continue;
        one.total_bytes = space.total;
        one.free_bytes = std::min(one.free_bytes, space.free);
    }
    return candidates;
}

}  // namespace lumeofs::metad

// SPDX-License-Identifier: Apache-2.0
#include "metad/chunks/configs/class_placement.h"

#include <algorithm>

namespace lumeofs::metad {

ClassSpace class_space(const Chunkds& chunkds, NodeId node, StorageClass wanted) {
    const LiveNode* live = chunkds.nodes.find(node);
    return live ? class_space(live->disks, wanted) : ClassSpace();
}

bool has_only_class(const Chunkds& chunkds, NodeId node, StorageClass wanted) {
    const ClassSpace space = class_space(chunkds, node, wanted);
    return space.disks != 0 && space.disks == chunkds.nodes.find(node)->disks.size();
}

double used_share(const ClassSpace& space) {
    if (space.disks == 0) return 0;
    return 1 - static_cast<double>(space.free) / static_cast<double>(space.used + space.free + 1);
}

bool takes_moves(const ClassSpace& space) {
    return space.free >= std::max(2 * kChunkSize, (space.used + space.free) / 20);
}

std::vector<Candidate> for_class(const Chunkds& chunkds,
                                 StorageClass wanted,
                                 std::vector<Candidate> candidates) {
    if (!wanted) return candidates;
    for (Candidate& one : candidates) {
        const ClassSpace space = class_space(chunkds, one.node, wanted);
        one.lacks_class = space.free < kChunkSize;
        if (one.lacks_class) continue;
        one.total_bytes = space.total;
        one.free_bytes = std::min(one.free_bytes, space.free);
    }
    return candidates;
}

void queue_displaced(LeaderCore& leader,
                     const std::vector<uint64_t>& chunks,
                     const std::function<void(bool is_queued)>& done) {
    constexpr size_t kDisplacedPerCommand = 200;
    if (chunks.empty()) return done(true);
    if (chunks.size() > kDisplacedPerCommand) return done(false);
    wire::ApplyDueT command;
    for (const uint64_t chunk : chunks)
        command.verdicts.emplace_back(chunk, 0u, 0, static_cast<uint32_t>(Due::changed), 0u);
    wire::CommandOpUnion op;
    op.Set(std::move(command));
    leader.propose(std::move(op), [done](const Result<wire::MetaReplyT>& reply) {
        done(reply && reply->changes > 0);
    });
}

}  // namespace lumeofs::metad

// SPDX-License-Identifier: Apache-2.0
// The space of the chunkds as users see it: for statfs, the trash, and the decision between waiting
// and ENOSPC. single-thread: the metad loop.
#pragma once

#include "metad/chunks/state/chunkds.h"

namespace lumeofs::metad {

struct ClusterSpace {  // in bytes of file data
    uint64_t total = 0, used = 0, free = 0;
};
// `is_upper_bound`: offline nodes count, and so does each of the chunkds that seem to share a disk.
// Decisions to delete data use this bound.
ClusterSpace cluster_space(const Chunkds& chunkds, const Policy& policy, bool is_upper_bound);
// Of the class on which the policy's data ends up. Nothing if it names none, or if too few servers
// have room there, so that other classes are used.
std::optional<ClusterSpace> final_class_space(const Chunkds& chunkds, const Policy& policy);

// The chunkds have not yet reported the space of all deletions and truncations. This ends after ten
// seconds without progress, so that a stream of small deletions cannot postpone ENOSPC.
bool awaits_freed_space(Chunkds& chunkds);
// The same for one waiter, whose progress is counted apart from that of earlier ones.
bool awaits_freed_space(Chunkds& chunkds, std::optional<SpacePressure::Freeing>& freeing);
// A new chunk has found space. If deletions have freed it, the next wait gets its own ten seconds.
void note_found_space(Chunkds& chunkds);
// A primary reports members as full whose heartbeats show space. Either may be outdated while space
// is being reclaimed. True: the primary should ask again.
bool doubts_report(Chunkds& chunkds, ChunkId chunk, const std::vector<uint64_t>& full);
// A write to `chunk`, or to a new one, has found no space. True: some may be reclaimed, so it
// should wait.
bool request_space(Chunkds& chunkds, ChunkId chunk = {});

}  // namespace lumeofs::metad

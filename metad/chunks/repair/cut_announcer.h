// SPDX-License-Identifier: Apache-2.0
// Tells the members of truncated chunks, so that they free the space without waiting for the next
// access. Correctness does not depend on it. single-thread: the metad loop.
#pragma once

#include "metad/chunks/configs/config_service.h"

namespace lumeofs::metad {

class CutAnnouncer {
public:
    CutAnnouncer(Chunkds& chunkds, ConfigService& configs) : chunkds_(chunkds), configs_(configs) {}

    void tick();

private:
    void tell(LiveNode& node, std::set<ChunkId>* chunks);

    Chunkds& chunkds_;
    LeaderCore& leader_ = chunkds_.leader;
    ConfigService& configs_;
    std::map<NodeId, std::set<ChunkId>> untold_;
};

}  // namespace lumeofs::metad

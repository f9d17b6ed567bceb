// SPDX-License-Identifier: Apache-2.0
// ClassPressure: how much has to leave the classes that are filling up.
//
// A class of a server that is more than 85% full is relieved to 80%. Heartbeats show the effect
// late, so the amount is measured again only a while after the last such move.
// single-thread: the metad loop.
#pragma once

#include <map>

#include "metad/chunks/state/chunkds.h"

namespace lumeofs::metad {

class ClassPressure {
public:
    explicit ClassPressure(const Chunkds& chunkds) : chunkds_(chunkds) {}

    void measure(bool is_evicting);
    bool exists() const { return !excess_bytes_.empty(); }
    // True if moving the chunk to `next` relieves a holder. It then counts as moved.
    bool relieve(const ChunkRow& row, StorageClass next);

private:
    const Chunkds& chunkds_;
    const LeaderCore& leader_ = chunkds_.leader;
    std::map<std::pair<NodeId, StorageClass>, uint64_t> excess_bytes_;
    std::map<StorageClass, size_t> roomy_servers_;
    Nanos measure_at_ = 0, relieved_at_ = 0, lag_ = 0;
};

}  // namespace lumeofs::metad

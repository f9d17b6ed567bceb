// SPDX-License-Identifier: Apache-2.0
// ClassWatch: checks the moves between storage classes, in runs with `--faults classes`.
//
// A chunkd never loses a copy that the metadata counts on while it keeps running, and after the
// faults every copy reaches the class of its file's policy. single-thread: the simulation.
#pragma once

#include "tests/support/world/cluster.h"

namespace lumeofs::sim {

class ClassWatch {
public:
    explicit ClassWatch(Cluster& cluster) : cluster_(cluster) {}

    void tick();
    std::string misplaced();  // empty if all copies are on their class

private:
    struct Copy {
        uint64_t start = 0;
        Epoch epoch;
        StorageClass on;
    };

    Cluster& cluster_;
    std::map<std::pair<ChunkId, NodeId>, Copy> copies_;
    uint64_t ticks_ = 0;
};

}  // namespace lumeofs::sim

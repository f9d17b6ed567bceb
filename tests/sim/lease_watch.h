// SPDX-License-Identifier: Apache-2.0
// LeaseWatch: the leader's book of the leases of directories, looked at from outside.
//
//   N1  While a session writes a directory, no other one keeps its read lease: it has none, or is
//       being asked to give it back.
//   N6  The recall of a directory is obeyed within 5 s while a majority answers. That it does shows
//       in the holder's own probes (promises.h), which go through the same majority.
//
// single-thread: the simulation.
#pragma once

#include <map>
#include <utility>
#include <vector>

#include "tests/sim/promises.h"

namespace lumeofs::metad {
class Leader;
}

namespace lumeofs::sim {

class LeaseWatch {
public:
    LeaseWatch(Cluster& cluster, const Promises& promises)
        : cluster_(cluster), promises_(promises) {}

    void tick(const std::vector<InodeId>& directories);

private:
    void one_writer(metad::Leader& leader, InodeId directory);
    void recalls(metad::Leader& leader);

    Cluster& cluster_;
    const Promises& promises_;
    std::map<uint64_t, Nanos> recalled_at_;  // those under way, by their numbers
};

}  // namespace lumeofs::sim

// SPDX-License-Identifier: Apache-2.0
// Moves the wall clocks of a simulated cluster's metads. single-thread.
#pragma once

#include "metad/namespace/apply/command_time.h"
#include "metad/server.h"
#include "metad/service/leader.h"
#include "metad/service/metad_service.h"
#include "tests/support/world/cluster.h"
#include "tests/unit/client/fixture.h"

namespace lumeofs::client_test {

inline void step_metad_clocks(Cluster& cluster, Nanos by) {
    for (size_t i = 0; i < cluster.metads().size(); ++i)
        cluster.servers().metad(i).skew.wall_offset += by;
}

// Lets deadlines come without simulating the time: the leader takes none of these for a step.
// An idle leader then commits the time, if it is over kTimeStepFollowed.
inline void skip_time(Cluster& cluster, Nanos time) {
    metad::Leader& leader = *cluster.leading().service().leader();
    for (Nanos part = 0; time > 0; time -= part) {
        part = std::min(time, metad::kClockStepMin / 2);
        step_metad_clocks(cluster, part);
        leader.cluster_time();
    }
    cluster.run_for(2 * kBeat);
}

}  // namespace lumeofs::client_test

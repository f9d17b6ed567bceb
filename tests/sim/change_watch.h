// SPDX-License-Identifier: Apache-2.0
// The change log under `--faults changes`.
//
// A reference tree follows the log of whichever metad leads, and must stay equal to that metad's
// tree (C1, C2). A reader on a client follows it through ReadChanges, and must get the same name
// records, or a gap (C3). In odd seeds the records expire within seconds, and the reader pauses.
// Below /changes, a program and an administrator add what the other workloads lack: exchanges,
// rollbacks, restores from the trash, and jobs.
// Two programs overwrite a file and call fdatasync, and each such write must be recorded (C6).
// single-thread: the simulation.
#pragma once

#include <memory>
#include <string>

#include "tests/support/world/cluster.h"

namespace lumeofs::sim {

class ChangeWatch {
public:
    virtual ~ChangeWatch() = default;
    virtual void tick() = 0;
    virtual void finish() = 0;
    virtual std::string unfinished() const = 0;
    virtual void check_end() = 0;
};

std::unique_ptr<ChangeWatch> make_change_watch(Cluster& cluster, uint64_t seed);

}  // namespace lumeofs::sim

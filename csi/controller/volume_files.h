// SPDX-License-Identifier: Apache-2.0
// Filling and emptying the directory of a volume. Large trees are copied and removed by jobs of the
// leader, which outlive a call, the controller and the leader itself. Blocking.
#pragma once

#include <map>

#include "csi/controller/catalog.h"
#include "csi/controller/cluster.h"

namespace lumeofs::csi {

// These two need the volume's lock. Errc::busy: the copy continues after the call's deadline.
Status restore_files(const Operation& op, const SnapshotRecord& from, VolumeRecord& volume);
// Stops a restore, and moves all files to where the TreeRemover finds them.
Status discard_files(const Operation& op, const VolumeRecord& volume);

class TreeRemover {
public:
    // Starts further jobs. True while some run.
    Result<bool> advance(const Operation& op);

private:
    std::map<std::string, Call> retry_at_;  // by path: a tree may hold files that cannot be removed
};

}  // namespace lumeofs::csi

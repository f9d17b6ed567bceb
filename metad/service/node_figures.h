// SPDX-License-Identifier: Apache-2.0
// Takes a heartbeat's figures of space, disks and lost chunks into the leader's view of a chunkd.
#pragma once

#include "metad/chunks/state/node_registry.h"

namespace lumeofs::metad {

void note_figures(const wire::HeartbeatT& op, LiveNode* node);

}  // namespace lumeofs::metad

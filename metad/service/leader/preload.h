// SPDX-License-Identifier: Apache-2.0
// Loads the rows that a request is about, so that its handler does not wait for the disk.
//
// Each function returns true if the rows are in memory. Otherwise it calls `then` when they are,
// unless the leadership has ended. The wait precedes all decisions about the request, so a row that
// is not loaded here costs only a blocking read.
// single-thread: the metad loop.
#pragma once

#include <memory>

#include "metad/service/leader/leader.h"

namespace lumeofs::metad {

bool preload(Leader& leader,
             const std::shared_ptr<const wire::MutationT>& mutation,
             const Task& then);
bool preload(Leader& leader,
             const std::shared_ptr<const wire::SessionRequestT>& request,
             const Task& then);
bool preload(Leader& leader,
             const std::shared_ptr<const wire::NodeRequestT>& request,
             const Task& then);

// For StateMachine::try_read: the rows that checks of leases and exports need for an inode.
void touch_inode(Leader& leader, SessionId session, InodeId ino);

}  // namespace lumeofs::metad

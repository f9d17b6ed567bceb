// SPDX-License-Identifier: Apache-2.0
// Loads the rows that a client's request is about; see metad/leader/preloading.h.
// single-thread: the metad loop.
#pragma once

#include <memory>

#include "metad/sessions/state/clients.h"

namespace lumeofs::metad {

bool preload(Clients& clients,
             const std::shared_ptr<const wire::MutationT>& mutation,
             const Task& then);
bool preload(Clients& clients,
             const std::shared_ptr<const wire::SessionRequestT>& request,
             const Task& then);

// For StateMachine::try_read: the rows that checks of leases and exports need for an inode.
void touch_inode(Clients& clients, SessionId session, InodeId ino);

}  // namespace lumeofs::metad

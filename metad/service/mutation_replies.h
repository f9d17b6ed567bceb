// SPDX-License-Identifier: Apache-2.0
// The parts of a mutation's reply that apply cannot give, because only the leader knows them.
// single-thread: the metad loop.
#pragma once

#include "metad/service/leader.h"
#include "metad/service/namespace_mutation.h"
#include "metad/sessions/session_service.h"

namespace lumeofs::metad {

// Adds the lease that comes with an open.
void add_volatile_parts(Leader& leader, SessionService& sessions, RunningMutation& run);

// The answer keeps the session's knowledge of the inodes that it has changed up to date, as they
// are *now*: entries of the same batch may have changed them once more. An inode that somebody else
// is changing is not kept. The quota room must include all growth that the mount sees committed.
void add_changes(Leader& leader, SessionService& sessions, RunningMutation& run, bool read_leases);

}  // namespace lumeofs::metad

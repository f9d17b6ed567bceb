// SPDX-License-Identifier: Apache-2.0
// The log command of a mutation, with all that the leader decides: placements, times and the
// inodes that are open.
// single-thread: the metad loop.
#pragma once

#include "metad/service/leader.h"
#include "metad/service/namespace_mutation.h"
#include "metad/sessions/session_service.h"

namespace lumeofs::metad {

// `is_opening`: a Make that opens its file has been proposed, and is not yet answered.
Result<wire::ApplyMutationT> single_command(Leader& leader,
                                            SessionService& sessions,
                                            RunningMutation& run,
                                            bool is_opening);

// An operation that may not be carried out is marked as refused.
wire::ApplyMutationT batch_command(Leader& leader,
                                   SessionService& sessions,
                                   const RunningMutation& run);

}  // namespace lumeofs::metad

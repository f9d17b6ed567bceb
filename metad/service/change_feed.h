// SPDX-License-Identifier: Apache-2.0
// The change log for sessions: the query ReadChanges. It recalls nothing and holds nothing, and its
// records name no user, host or key.
// single-thread: the metad loop.
#pragma once

#include "metad/service/leader.h"

namespace lumeofs::metad {

void feed_changes(Leader& leader,
                  SessionId session,
                  const wire::ReadChangesT& op,
                  const Responder& responder);

}  // namespace lumeofs::metad

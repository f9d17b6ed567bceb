// SPDX-License-Identifier: Apache-2.0
// The name of a session at the chunkds: its own id, and another one after each lapse. They refuse
// fenced names; so nothing that the session sent before its lapse can land any more, and it goes on
// with the next. No session has an id of the last metadata group.
// Pure.
#pragma once

#include "metad/namespace/tables/rows.h"

namespace lumeofs::metad {

// Requires: the session is live.
inline SessionId writer_name(const SessionRow& session) {
    if (session.fence_number == 0) return session.id;
    const uint64_t generation = (session.id.value >> kCounterBits) % (1 << kGenerationBits);
    return SessionId{make_id((1 << kGroupBits) - 1, generation, session.fence_number)};
}

}  // namespace lumeofs::metad

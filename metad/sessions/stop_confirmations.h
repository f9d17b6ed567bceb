// SPDX-License-Identifier: Apache-2.0
// The confirmations of clients that they hold nothing (client/holdings.h), for `cluster stop`.
//
//   H2  A session that has confirmed loses nothing when its host is switched off.
//
// Each reply to a renewal has the number of the stop in force. The client repeats it, and says what
// it still holds. No write lease is granted during a stop, so an answer of "nothing" stays true.
//
// A confirmation counts once it is recorded, and so outlasts elections and power cuts. The session
// gets no write lease until a renewal in a running cluster has erased the record. So a client that
// was never heard again still holds nothing, also at the next stop.
// single-thread: the metad loop.
#pragma once

#include "metad/sessions/state/clients.h"

namespace lumeofs::metad {

// For each renewal. Returns the number of the stop in force, or 0.
uint64_t note_stop_report(Clients& clients, LiveSession& session, const wire::RenewT& renewal);
// Requires: the cluster is stopped.
void accept_stop_confirmations(Clients& clients);
bool has_confirmed_stop(const LeaderCore& leader, const LiveSession& session);

}  // namespace lumeofs::metad

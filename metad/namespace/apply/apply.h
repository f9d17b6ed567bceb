// SPDX-License-Identifier: Apache-2.0
// What a command of the log does to the tables: a pure function of (state, command) (I4), since
// whatever is not deterministic stands in the command.
//
// Every command is answered with an encoded wire::MetaReply; bytes that are no Command get
// Errc::corrupt and change nothing. A command of a later release fails the database (format.h).
// A POSIX error changes nothing but the slot that remembers it.
// Errc::recall and Errc::busy mean "the leader looked at another state" and "the marks of a chunk
// are full, trim them": nothing changed, not even the slot, and the leader starts over with the
// same request.
//
// Replies of the commands (errc in all):
//   ApplyMutation: as its operation says in meta.fbs. no_session, fenced, superseded: no effect,
//     not stored. unavailable: not bootstrapped. conflict and exist carry attr.
//   ApplyOpenSession: session = its id (of that client id's live session if there is one);
//     cluster_id_*. busy: kMaxSessions are open.
//   ApplyLapse: no_session, fenced: it is over with it.
//   ApplyEndSession: fence_only: fence = its number (the same again if fenced already).
//     no_session if unknown. A session may be ended without a fence (clean close).
//   ApplyCutTails: without a session (format 5), nobody has a write lease of the inodes any more.
//     No tail is cut; their overwrites end (overwrites.h).
//   ApplyFreeOrphans: changes = how many were freed (others are no orphans, or for next time).
//   ApplyCleanup: more, if there is more that it can do.
//   ApplyNode: incarnation, nodes_version. conflict: the id belongs to another uuid. Empty
//     strings, role 0, state 0 and uuid 0 leave what the row has.
//   ApplyConfigChanges: grants = the new configuration of each change applied, in order; those not
//     applied (another epoch, unknown chunk, no member, a new member that was neither member nor
//     joiner, no room in this command) are missing. changes = number applied.
//   ApplyGarbageDone: changes = copies taken off the list.
//   ApplyTrimMarks: changes = chunks that lost some.
//   ApplyCondemn: changes = copies put on the garbage list.
//   ApplyBootstrap: exist: another cluster id. The same id again takes the settings over.
// single-thread: the metad loop.
#pragma once

#include "common/base/bytes.h"
#include "common/wire/messages.h"
#include "metad/namespace/tables/rows.h"
#include "metad/namespace/tables/tables.h"

namespace lumeofs::metad {

// Requires: a transaction is open, and `index` follows the last one. An empty command only moves
// the index.
Bytes apply(Tables& t, LogIndex index, View command);

// Where a request stands [21]; with `repeat`, *stored is the answer.
SlotCheck check_slot(
    Tables& t, SessionId session, uint32_t slot, uint64_t sequence, wire::MetaReplyT* stored);

}  // namespace lumeofs::metad

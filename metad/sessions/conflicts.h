// SPDX-License-Identifier: Apache-2.0
// The leader's checks for changes that a client outage has delayed or interrupted.
//
//   R2  A replayed operation never undoes what another client has changed since the operation was
//       acknowledged, and never gives a name or a set-ID bit to contents that another has written.
//   R3  A file that may lack acknowledged data never replaces a file that has data.
//
// Both rest on each inode's LastChange. Timestamps decide only for an inode that the client has not
// seen. If an inode has a foreign change, R2 compares only what the operation concerns with what
// its client saw. docs/design/METADATA.md has the argument.
// single-thread: the metad loop.
#pragma once

#include <vector>

#include "metad/sessions/state/clients.h"

namespace lumeofs::metad {

// R2, for the batch's first operation. Requires: other leases are recalled.
Status check_replay(Clients& clients, SessionId session, const wire::BatchT& batch);

// The session is missing or has ended, and no leader has marked the files that it was writing.
bool has_unknown_files(const Clients& clients, SessionId session);

// The file is empty, and the next leader could not tell that this session may be writing it.
bool is_unknown_writer(const LeaderCore& leader, SessionId session, const wire::AttrT& file);

bool may_be_incomplete(const Clients& clients, const wire::AttrT& file);

// R3. Requires: other leases are recalled, so a responsive writer has committed everything.
Status check_replacement(Clients& clients, SessionId session, const wire::MutationOpUnion& op);

// Flags those of `inodes` that are only suspect. A change of them would end the suspicion.
void keep_suspicion(Clients& clients, const std::vector<InodeId>& inodes);

// Flags the empty files among `inodes`, whose writer does not respond.
void mark_incomplete(LeaderCore& leader, const std::vector<InodeId>& inodes);

}  // namespace lumeofs::metad

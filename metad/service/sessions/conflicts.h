// SPDX-License-Identifier: Apache-2.0
// The leader's checks for changes that a client outage has delayed or interrupted.
//
//   R2  A replayed operation never removes, replaces or changes a file that another client has
//       changed since the operation was acknowledged.
//   R3  A file that may lack acknowledged data never replaces a file that has data.
//
// single-thread: the metad loop.
#pragma once

#include <vector>

#include "metad/service/leader/leader.h"

namespace lumeofs::metad {

// R2. Requires: other leases are recalled.
Status check_replay(Leader& leader, SessionId session, const wire::LoggedOpT& logged);

bool may_be_incomplete(const Leader& leader, const wire::AttrT& file);

// R3. Requires: other leases are recalled, so a responsive writer has committed everything.
Status check_replacement(Leader& leader, SessionId session, const wire::MutationOpUnion& op);

// Flags those of `inodes` that are only suspect. A change of their ctime would end the suspicion.
void keep_suspicion(Leader& leader, const std::vector<InodeId>& inodes);

// Flags the empty files among `inodes`, whose writer does not respond.
void mark_incomplete(Leader& leader, const std::vector<InodeId>& inodes);

// Clears the fields that metads of this format would apply differently.
void strip_for_format(ClusterFormat format, wire::MutationT* mutation);

}  // namespace lumeofs::metad

// SPDX-License-Identifier: Apache-2.0
// THE TRANSITIONS of a chunk on this node. PURE: ChunkReplica and Recovery gather the facts, and do
// what is decided here.
//
//   any         a configuration comes, or is loaded after a start [5]: role_in()
//   serving     order to check the copies, or a member has another history            -> recovering
//   recovering  a member has seen more committed than we have: went_back(), ours is no whole copy
//   recovering  all have answered: plan_lead()
//                 keep        a member that lacks_committed() writes is taken out.
//                             Ranges in doubt anywhere are written again under new names; when
//                             these are committed, or if all copies end alike           -> serving
//                 hand_over   metad is asked to let a copy lead that ends later
//                 step_out    metad is asked to take us out
//                 find_rest   nobody here has all that was committed (loss.h)
//   recovering  a member does not answer, and there is a joiner: as `keep` without it, and the
//               joiner is filled; nothing is committed before the member has answered or is out
#pragma once

#include <vector>

#include "chunkd/replication/base/configuration.h"
#include "chunkd/replication/copies/other_copy.h"
#include "chunkd/replication/copies/write_plan.h"

namespace lumeofs::replication {

// A primary begins as `recovering`.
Role role_in(const Configuration& config, NodeId self);

// The primary's own copy.
struct OwnEnd {
    bool whole = false;
    WriteName applied;
    WriteName commit_point;
    WriteName reached;  // by the commits of clients, as metad says
};

bool went_back(const OwnEnd& own, const OtherCopy& member);

enum class Lead : uint8_t { keep, hand_over, step_out, find_rest };
Lead plan_lead(const OwnEnd& own, const std::vector<OtherCopy>& members);

// `all_in_doubt`: all that was ever written will be sent again, so a member needs no copy yet.
bool lacks_committed(const OwnEnd& own, const OtherCopy& member, bool all_in_doubt);

}  // namespace lumeofs::replication

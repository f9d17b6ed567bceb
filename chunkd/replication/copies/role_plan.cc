// SPDX-License-Identifier: Apache-2.0
#include "chunkd/replication/copies/role_plan.h"

#include <algorithm>

namespace lumeofs::replication {

Role role_in(const Configuration& config, NodeId self) {
    if (config.primary() == self) return Role::recovering;
    if (config.is_member(self)) return Role::member;
    return config.joiner == self ? Role::joiner : Role::outside;
}

bool went_back(const OwnEnd& own, const OtherCopy& member) {
    return own.whole && member.is_whole() &&
           from_wire(member.facts.commit_point.get()) > own.applied;
}

// The last writes of a copy that ends later may have been answered: by this very primary, before
// its disk lost them. Members hear of a commit a moment after it. So those writes are not undone:
// that copy leads, and gives all others what they lack [5].
Lead plan_lead(const OwnEnd& own, const std::vector<OtherCopy>& members) {
    const bool better = std::ranges::any_of(members, [&own](const OtherCopy& one) {
        return one.has_data(own.reached) &&
               (!own.whole || (one.gathered && one.acked > own.applied));
    });
    if (own.whole) return better ? Lead::hand_over : Lead::keep;
    return better ? Lead::step_out : Lead::find_rest;
}

bool lacks_committed(const OwnEnd& own, const OtherCopy& member, bool all_in_doubt) {
    if (!member.gathered || (all_in_doubt && !member.facts.has)) return false;
    return !member.is_whole() || member.acked < own.commit_point;
}

}  // namespace lumeofs::replication

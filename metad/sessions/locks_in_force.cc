// SPDX-License-Identifier: Apache-2.0
#include "metad/sessions/locks_in_force.h"

#include <algorithm>

namespace lumeofs::metad {

LocksInForce::LocksInForce(const LockSet& held, const std::vector<Lock>& offers) : held_(held) {
    if (offers.size() > kJoinedMax) {
        for (const Lock& one : offers) (one.type == LockType::write ? writes_ : reads_).set(one);
        return;
    }
    for (const Lock& offer : offers) {
        for (const Lock& one : held.touching(offer)) {
            if (!is_joined(one)) joined_.set(one);
        }
    }
    for (const Lock& one : offers) {
        const bool joins = !joined_.weakens(one);
        (joins ? joined_ : reads_).set(one);
    }
}

const Lock* LocksInForce::find_obstacle(const Lock& wanted) const {
    const Lock* lowest = held_.find_obstacle(wanted);
    if (lowest != nullptr && is_joined(*lowest)) lowest = nullptr;  // joined_ covers its bytes
    for (const LockSet* locks : {&joined_, &reads_, &writes_}) {
        const Lock* one = locks->find_obstacle(wanted);
        if (one != nullptr && (lowest == nullptr || one->from < lowest->from)) lowest = one;
    }
    return lowest;
}

bool LocksInForce::has_owner(const Lock& like) const {
    return held_.has_owner(like) || joined_.has_owner(like) || reads_.has_owner(like) ||
           writes_.has_owner(like);
}

std::vector<Lock> LocksInForce::all() const {
    std::vector<Lock> found = held_.all();
    std::erase_if(found, [this](const Lock& one) { return is_joined(one); });
    for (const LockSet* locks : {&joined_, &reads_, &writes_})
        std::ranges::copy(locks->all(), std::back_inserter(found));
    return found;
}

bool LocksInForce::is_joined(const Lock& held) const {
    return std::ranges::any_of(joined_.touching(held),
                               [&](const Lock& one) { return one.overlaps(held); });
}

}  // namespace lumeofs::metad

// SPDX-License-Identifier: Apache-2.0
// LocksInForce: the locks that sessions have declared on a file, together with the leader's offers.
// An offer only adds: its owner may never accept it. The declared locks must outlive this view,
// unchanged. Pure.
#pragma once

#include "common/base/lock_set.h"

namespace lumeofs::metad {

class LocksInForce {
public:
    // An offer is joined with what its owner has only so that F_GETLK names the range as Linux
    // does. That is left out when there are many.
    LocksInForce(const LockSet& held, const std::vector<Lock>& offers);

    const Lock* find_obstacle(const Lock& wanted) const;  // or null
    bool has_owner(const Lock& like) const;
    std::vector<Lock> all() const;

private:
    static constexpr size_t kJoinedMax = 64;

    bool is_joined(const Lock& held) const;

    const LockSet& held_;
    LockSet joined_;  // replaces the locks of held_ that it overlaps
    LockSet reads_, writes_;
};

}  // namespace lumeofs::metad

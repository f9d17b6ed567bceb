// SPDX-License-Identifier: Apache-2.0
#include "common/base/lock.h"

#include <algorithm>
#include <tuple>
#include <utility>

namespace lumeofs {

// The lowest one, as Linux names it.
const Lock* find_obstacle(const std::vector<Lock>& locks, const Lock& wanted) {
    const Lock* found = nullptr;
    for (const Lock& one : locks) {
        if (one.conflicts(wanted) && (!found || one.from < found->from)) found = &one;
    }
    return found;
}

std::vector<Lock> merged(std::vector<Lock> locks) {
    std::ranges::sort(locks, {}, [](const Lock& one) {
        return std::tuple(one.session, one.flock, one.owner, one.from);
    });
    std::vector<Lock> whole;
    for (const Lock& one : locks) {
        const bool goes_on = !whole.empty() && whole.back().same_owner(one) &&
                             whole.back().type == one.type && whole.back().to + 1 == one.from;
        (goes_on ? whole.back() : whole.emplace_back(one)).to = one.to;
    }
    return whole;
}

bool weakens(const std::vector<Lock>& locks, const Lock& wanted) {
    return std::ranges::any_of(locks, [&](const Lock& one) {
        return one.same_owner(wanted) && one.overlaps(wanted) && one.type > wanted.type;
    });
}

void set_lock(std::vector<Lock>& locks, Lock wanted) {
    const Lock asked = wanted;
    for (const Lock& one : std::exchange(locks, {})) {
        const bool touches = one.from <= asked.to + 1 && asked.from <= one.to + 1;
        if (!one.same_owner(asked) || !touches) {
            locks.push_back(one);
        } else if (one.type == asked.type && one.handle == asked.handle) {
            wanted.from = std::min(wanted.from, one.from);
            wanted.to = std::max(wanted.to, one.to);
        } else {
            if (one.from < asked.from) locks.emplace_back(one).to = asked.from - 1;
            if (one.to > asked.to) locks.emplace_back(one).from = asked.to + 1;
        }
    }
    if (wanted.type != LockType::none) locks.push_back(wanted);
}

}  // namespace lumeofs

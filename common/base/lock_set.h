// SPDX-License-Identifier: Apache-2.0
// LockSet: the locks on one file, with at most one of an owner for each byte. The cost of a call
// depends on the locks near its range, and only logarithmically on the others. Pure.
#pragma once

#include <functional>
#include <map>
#include <set>
#include <tuple>
#include <vector>

#include "common/base/lock.h"

namespace lumeofs {

class LockSet {
public:
    using Holder = std::tuple<uint64_t, int32_t, bool>;  // handle, pid, flock
    using Filter = std::function<bool(const Lock&)>;

    // Replaces what the owner has in the range; type none unlocks.
    void set(Lock wanted);
    std::vector<Lock> remove_if(const Filter& goes);  // visits every lock
    void remove_session(SessionId session);

    // The lowest conflicting lock, as Linux names it, or null. Valid until the next change.
    const Lock* find_obstacle(const Lock& wanted) const;
    std::vector<Lock> obstacles(const Lock& wanted) const;
    // The locks of the range's owner that overlap or adjoin it, in order.
    std::vector<Lock> touching(const Lock& range) const;
    // The owner would have less of some byte than now.
    bool weakens(const Lock& wanted) const;
    bool has_owner(const Lock& like) const;
    // A lock of this set, joined with the neighbours that its owner took through other handles.
    Lock whole(Lock lock) const;
    size_t size_after(const Lock& wanted) const;

    std::vector<Lock> all() const { return {by_owner_.begin(), by_owner_.end()}; }
    const std::map<Holder, size_t>& holders() const { return holders_; }
    size_t size() const { return by_owner_.size(); }
    bool empty() const { return by_owner_.empty(); }

private:
    struct ByOwner {
        bool operator()(const Lock& left, const Lock& right) const;
    };
    // A group has locks of one kind whose lengths are within a factor of two. That bounds how far
    // before a range an overlapping lock can begin.
    using Place = std::tuple<uint32_t, uint64_t, SessionId, uint64_t>;  // group, from, owner

    static Place place_of(const Lock& lock);
    void insert(const Lock& lock);
    void erase(Lock lock);
    // In order within each group. Goes on to the next group when `visit` returns false.
    void visit_obstacles(const Lock& wanted, const Filter& visit) const;

    std::set<Lock, ByOwner> by_owner_;
    std::map<Place, Lock> by_place_;
    std::map<Holder, size_t> holders_;
};

}  // namespace lumeofs

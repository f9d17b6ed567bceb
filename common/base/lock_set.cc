// SPDX-License-Identifier: Apache-2.0
#include "common/base/lock_set.h"

#include <algorithm>
#include <bit>

namespace lumeofs {
namespace {

constexpr uint32_t kLengthClasses = 64;

// Readers are in the groups directly after the writers.
uint32_t first_lock_group(bool flock, LockType type) {
    return ((flock ? 2U : 0U) + (type == LockType::write ? 0U : 1U)) * kLengthClasses;
}

}  // namespace

bool LockSet::ByOwner::operator()(const Lock& left, const Lock& right) const {
    return std::tie(left.session, left.flock, left.owner, left.from) <
           std::tie(right.session, right.flock, right.owner, right.from);
}

LockSet::Place LockSet::place_of(const Lock& lock) {
    const auto length = static_cast<uint32_t>(std::bit_width(lock.to - lock.from));
    return {first_lock_group(lock.flock, lock.type) + length, lock.from, lock.session, lock.owner};
}

void LockSet::insert(const Lock& lock) {
    by_owner_.insert(lock);
    by_place_.emplace(place_of(lock), lock);
    ++holders_[{lock.handle, lock.pid, lock.flock}];
}

void LockSet::erase(Lock lock) {
    by_owner_.erase(lock);
    by_place_.erase(place_of(lock));
    const auto holder = holders_.find({lock.handle, lock.pid, lock.flock});
    if (--holder->second == 0) holders_.erase(holder);
}

void LockSet::set(Lock wanted) {
    wanted.to = std::min(wanted.to, Lock::kEnd);
    if (wanted.from > wanted.to) return;
    Lock joined = wanted;
    for (const Lock& one : touching(wanted)) {
        erase(one);
        if (one.type == wanted.type && one.handle == wanted.handle) {
            joined.from = std::min(joined.from, one.from);
            joined.to = std::max(joined.to, one.to);
            continue;
        }
        Lock before = one, after = one;
        before.to = wanted.from - 1;
        after.from = wanted.to + 1;
        if (one.from < wanted.from) insert(before);
        if (one.to > wanted.to) insert(after);
    }
    if (wanted.type != LockType::none) insert(joined);
}

std::vector<Lock> LockSet::remove_if(const Filter& goes) {
    std::vector<Lock> gone;
    std::ranges::copy_if(by_owner_, std::back_inserter(gone), goes);
    for (const Lock& one : gone) erase(one);
    return gone;
}

void LockSet::remove_session(SessionId session) {
    auto at = by_owner_.lower_bound({.session = session});
    while (at != by_owner_.end() && at->session == session) erase(*at++);
}

void LockSet::visit_obstacles(const Lock& wanted, const Filter& visit) const {
    const uint32_t first = first_lock_group(wanted.flock, LockType::write);
    const uint32_t end = first + (wanted.type == LockType::write ? 2 : 1) * kLengthClasses;
    auto at = by_place_.lower_bound({first, 0, SessionId{}, 0});
    while (at != by_place_.end() && std::get<0>(at->first) < end) {
        const uint32_t group = std::get<0>(at->first);
        const uint64_t reach = std::min(wanted.from, (uint64_t{1} << group % kLengthClasses) - 1);
        const auto next = by_place_.lower_bound({group + 1, 0, SessionId{}, 0});
        at = by_place_.lower_bound({group, wanted.from - reach, SessionId{}, 0});
        for (; at != next && at->second.from <= wanted.to; ++at) {
            if (at->second.conflicts(wanted) && !visit(at->second)) break;
        }
        at = next;
    }
}

const Lock* LockSet::find_obstacle(const Lock& wanted) const {
    const Lock* lowest = nullptr;
    visit_obstacles(wanted, [&](const Lock& one) {
        if (lowest == nullptr || one.from < lowest->from) lowest = &one;
        return false;
    });
    return lowest;
}

std::vector<Lock> LockSet::obstacles(const Lock& wanted) const {
    std::vector<Lock> found;
    visit_obstacles(wanted, [&](const Lock& one) {
        found.push_back(one);
        return true;
    });
    return found;
}

std::vector<Lock> LockSet::touching(const Lock& range) const {
    const auto touches = [&](const Lock& one) {
        return one.same_owner(range) && one.from <= std::min(range.to, Lock::kEnd) + 1 &&
               range.from <= one.to + 1;
    };
    auto first = by_owner_.lower_bound(range);
    if (first != by_owner_.begin() && touches(*std::prev(first))) --first;
    return {first, std::find_if_not(first, by_owner_.end(), touches)};
}

bool LockSet::weakens(const Lock& wanted) const {
    return std::ranges::any_of(touching(wanted), [&](const Lock& one) {
        return one.overlaps(wanted) && one.type > wanted.type;
    });
}

bool LockSet::has_owner(const Lock& like) const {
    const auto first =
        by_owner_.lower_bound({.owner = like.owner, .flock = like.flock, .session = like.session});
    return first != by_owner_.end() && first->same_owner(like);
}

Lock LockSet::whole(Lock lock) const {
    const auto joins = [](const Lock& left, const Lock& right) {
        return left.same_owner(right) && left.type == right.type && left.to + 1 == right.from;
    };
    auto at = by_owner_.upper_bound(lock);
    for (; at != by_owner_.end() && joins(lock, *at); ++at) lock.to = at->to;
    auto before = std::reverse_iterator(by_owner_.lower_bound(lock));
    for (; before != by_owner_.rend() && joins(*before, lock); ++before) lock.from = before->from;
    return lock;
}

size_t LockSet::size_after(const Lock& wanted) const {
    LockSet near;
    for (const Lock& one : touching(wanted)) near.insert(one);
    const size_t others = size() - near.size();
    near.set(wanted);
    return others + near.size();
}

}  // namespace lumeofs

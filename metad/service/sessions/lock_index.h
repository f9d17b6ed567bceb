// SPDX-License-Identifier: Apache-2.0
// LockIndex: finds obstacles in a list of locks for thousands of waiters. The list must outlive it,
// unchanged. Pure.
#pragma once

#include <algorithm>

#include "common/base/lock.h"

namespace lumeofs::metad {

class LockIndex {
public:
    explicit LockIndex(const std::vector<Lock>& locks) {
        std::vector<const Lock*> sorted;
        for (const Lock& one : locks) sorted.push_back(&one);
        std::ranges::stable_sort(sorted, {}, &Lock::from);
        for (const Lock* one : sorted) {
            add(in_way_[one->flock][true], one);
            if (one->type == LockType::write) add(in_way_[one->flock][false], one);
        }
    }

    // The lowest one, or null.
    const Lock* find_obstacle(const Lock& wanted) const {
        const std::vector<Entry>& list = in_way_[wanted.flock][wanted.type == LockType::write];
        auto at = std::ranges::lower_bound(list, wanted.from, {}, &Entry::reach);
        for (; at != list.end() && at->lock->from <= wanted.to; ++at) {
            if (at->lock->conflicts(wanted)) return at->lock;
        }
        return nullptr;
    }

private:
    struct Entry {
        const Lock* lock;
        uint64_t reach;  // the last byte of all up to here
    };
    static void add(std::vector<Entry>& list, const Lock* lock) {
        list.push_back({lock, std::max(lock->to, list.empty() ? 0 : list.back().reach)});
    }

    std::vector<Entry> in_way_[2][2];  // by flock, and by whether a writer asks
};

}  // namespace lumeofs::metad

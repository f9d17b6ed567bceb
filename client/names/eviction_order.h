// SPDX-License-Identifier: Apache-2.0
// EvictionOrder: chooses the inodes that leave a full name cache.
//
// An inode starts on *probation*, and becomes *protected* if it is used again seconds later.
// Victims come from probation while that holds over a quarter of all, so one scan does not displace
// a working set. Within each list, runs of neighbours are chosen at random: a repeated scan that
// exceeds the cache still finds most of what fits, and one listing page refills a gap.
// single-thread: the loop.
#pragma once

#include <list>
#include <vector>

#include "common/base/ids.h"
#include "common/base/limits.h"
#include "common/base/prng.h"

namespace lumeofs::client {

class EvictionOrder {
public:
    struct Item {
        InodeId ino;
        Nanos credited = 0;  // the last use that has counted
        Nanos used = 0;
        bool is_protected = false;
    };
    using Position = std::list<Item>::iterator;

    void set_time(Nanos now) { now_ = now; }  // about once a second
    Position add(InodeId ino) { return probation_.insert(probation_.end(), {ino, now_, now_}); }
    void use(Position item) const { item->used = now_; }
    void remove(Position item) { (item->is_protected ? protected_ : probation_).erase(item); }
    void clear();

    bool is_recent(Position item) const;
    // It stays until remove(). Requires: there is an item.
    InodeId next_victim();
    std::vector<InodeId> unused_for(Nanos time) const;  // some of them, if there are many

private:
    std::list<Item> probation_, protected_;
    Prng prng_{1};
    Nanos now_ = 0;
    size_t left_of_run_ = 0;
    bool skips_run_ = false;
};

}  // namespace lumeofs::client

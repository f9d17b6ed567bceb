// SPDX-License-Identifier: Apache-2.0
// SyncedFiles: the files and directories that programs have synced on this mount (A7).
//
// It outlasts their leases and cached names. When it is full, a range of inode numbers stands for
// the lowest ones, so it never misses one. Pure.
#pragma once

#include <algorithm>
#include <set>

#include "common/base/ids.h"

namespace lumeofs::client {

class SyncedFiles {
public:
    static constexpr size_t kListedMax = size_t{64} * 1024;

    void add(InodeId ino) {
        listed_.insert(ino);
        if (listed_.size() <= kListedMax) return;
        const InodeId lowest = listed_.extract(listed_.begin()).value();
        first_ = std::min(first_, lowest);
        last_ = std::max(last_, lowest);
    }
    void removed(InodeId ino) { listed_.erase(ino); }
    bool contains(InodeId ino) const {
        return listed_.contains(ino) || (first_ <= ino && ino <= last_);
    }
    bool empty() const { return listed_.empty(); }

private:
    std::set<InodeId> listed_;
    InodeId first_{UINT64_MAX}, last_;
};

}  // namespace lumeofs::client

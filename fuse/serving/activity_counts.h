// SPDX-License-Identifier: Apache-2.0
// ActivityCounts: the operations of one interval by user, thread and file. A full table evicts its
// lighter half, so memory is bounded and the busiest keep their counts. Plain value.
#pragma once

#include <map>

#include "common/wire/activity.h"
#include "fuse/serving/operation.h"

namespace lumeofs::fusefs {

// Root sees everything, and another user the operations that the kernel has made in that name.
inline bool may_watch(uint32_t viewer, uint32_t uid) { return viewer == 0 || viewer == uid; }

class ActivityCounts {
public:
    static constexpr size_t kKeysMax = 2'048;  // in each table

    void add(const Operation& op);
    wire::ActivityT report(uint32_t viewer) const;  // the busiest first
    size_t size() const { return users_.size() + threads_.size() + files_.size(); }

private:
    struct Counted {
        Operation sum;
        uint64_t operations = 0;
    };
    using Table = std::map<std::pair<uint32_t, uint64_t>, Counted>;  // by uid and subject
    static void count(Table& table, uint64_t subject, const Operation& op);

    Table users_, threads_, files_;
};

}  // namespace lumeofs::fusefs

// SPDX-License-Identifier: Apache-2.0
// LostLocks: programs that believe to hold a lock which others may have by now.
//
// No signal can tell them, and the data that a lock guards is often in another file. So such a
// process, and its descendants, change nothing on this mount until the locked file is closed: they
// get Errc::io [56 paused under a lock]. single-thread: the loop.
#pragma once

#include <algorithm>
#include <set>

#include "client/types.h"

namespace lumeofs::client {

class LostLocks {
public:
    explicit LostLocks(const ClientOptions& options) : options_(options) {}

    bool add(const Lock& lock) { return lost_.emplace(lock.handle, lock.pid).second; }
    void closed(HandleId handle) {
        std::erase_if(lost_, [handle](const auto& one) { return one.first == handle; });
    }
    Status check(int32_t pid, HandleId through = 0) const {
        const bool lost = std::ranges::any_of(lost_, [&](const auto& one) {
            if (one.first == through) return true;
            if (pid == 0) return false;
            return pid == one.second ||
                   (options_.belongs_to && options_.belongs_to(pid, one.second));
        });
        return lost ? Status(Errc::io, "this program has lost a lock") : Status();
    }

private:
    const ClientOptions& options_;
    std::set<std::pair<HandleId, int32_t>> lost_;
};

}  // namespace lumeofs::client

// SPDX-License-Identifier: Apache-2.0
// SessionRecovery: a new leader answers no file operations before each live session has attached or
// has lapsed [26, 32]. A session that has lapsed without attaching is a *stranger*: this leader
// does not know its leases.
// single-thread: the metad loop.
#pragma once

#include <deque>
#include <functional>

#include "metad/sessions/state/clients.h"

namespace lumeofs::metad {

class SessionRecovery {
public:
    explicit SessionRecovery(Clients& clients) : clients_(clients) {}

    bool is_running() const { return recovering_; }
    // Calls `go` when recovery is over, at once if it is.
    void when_done(std::function<void()> go);
    // Writes of strangers can land until this fence is in force.
    uint64_t strangers_fence() const { return strangers_fence_; }

    // Ends the recovery if no session is awaited any more.
    void check();
    // Tells the lease table whether strangers remain.
    void watch_strangers();

private:
    Clients& clients_;
    LeaderCore& leader_ = clients_.leader;
    bool recovering_ = true;
    uint64_t strangers_fence_ = 0;
    std::deque<std::function<void()>> waiting_;
};

}  // namespace lumeofs::metad

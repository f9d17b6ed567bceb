// SPDX-License-Identifier: Apache-2.0
// ShutdownWait: keeps a server running, while its host shuts down, for as long as mounts need it.
//
// Servers that stop together never all count on each other: each answers GET /login/stopping before
// it first asks the leader, and the leader polls the others afterwards. So of any two, at least one
// is seen by the other's request. The leader keeps no state, and may change at any time.
//
// A mount whose own host is shutting down says so in its renewals. It will end, but only after the
// services that use it, so it is awaited for longer than one that may stay for ever.
// single-thread: the loop.
#pragma once

#include "common/admin/asker.h"
#include "common/admin/router.h"
#include "common/env/shutdown_limits.h"

namespace lumeofs {

class ShutdownWait {
public:
    ShutdownWait(Loop& loop, Asker& asker, Router& router)
        : loop_(loop), asker_(asker), router_(router), timer_(loop) {}

    // Calls `stop` when the server is dispensable, no mount is left, no leader can be found, or
    // a limit has passed. Call it once.
    void begin(std::string name,
               const std::vector<std::string>& metads,
               ShutdownLimits limits,
               Task stop);

private:
    struct Metad {
        bool is_asked = false;
        int failures = 0;  // in a row
    };

    void tick();
    void on_answer(const std::string& address, const ApiAnswer& answer);
    void finish(Nanos delay);

    Loop& loop_;
    Asker& asker_;
    Router& router_;
    Timer timer_;
    std::string name_, reason_;
    std::map<std::string, Metad> metads_;
    ShutdownLimits limits_;
    Nanos began_at_ = 0, deadline_ = 0, leader_heard_at_ = 0, recheck_at_ = 0;
    Task stop_;  // empty once the wait is over
};

}  // namespace lumeofs

// SPDX-License-Identifier: Apache-2.0
// A daemon tells systemd (sd_notify(3)) that it has started, and a line for `systemctl
// status`. Without $NOTIFY_SOCKET nothing is sent. A daemon is ready when it listens: one that
// waited for its cluster would hold up the boot of its host.
// single-thread: main, and then the loop.
#pragma once

#include <functional>
#include <string>

#include "common/env/real_loop.h"
#include "common/env/shutdown_limits.h"

namespace lumeofs {

// It never waits. False: nobody has got it.
bool tell_service_manager(std::string_view state);

// For a stopping daemon: how long it may wait for mounts. That is 0 unless its unit's ExecStop has
// found the whole host shutting down. It extends systemd's timeout accordingly.
ShutdownLimits claim_shutdown_wait();

// Tells `state` now, and again whenever it has changed.
class StateTeller {
public:
    StateTeller(RealLoop& loop, std::function<std::string()> state);

private:
    Timer timer_;
    std::string told_;
};

}  // namespace lumeofs

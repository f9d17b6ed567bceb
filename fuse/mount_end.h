// SPDX-License-Identifier: Apache-2.0
// Protects shared mappings when the client ends its mount under running programs.
// Blocking; not for the loop.
#pragma once

#include "common/env/real_loop.h"
#include "fuse/serving/session.h"

namespace lumeofs::fusefs {

// Before Session::stop(): the kernel writes mapped pages back only while its requests are served.
void collect_stores(Session& session, RealLoop& loop);

// After Session::stop(), and before the connection ends. The kernel would then fail the unlock that
// publishes a process's stores to other mounts, and the process would report a commit (U6).
void kill_mapped_lock_holders(Session& session, RealLoop& loop);

// A child process that aborts the connection if the calling thread dies, as the guard would.
// Without it, a killed client could wait for ever in a call to its own mount.
class AbortOnDeath {
public:
    explicit AbortOnDeath(Session& session);
    AbortOnDeath(const AbortOnDeath&) = delete;
    AbortOnDeath& operator=(const AbortOnDeath&) = delete;
    ~AbortOnDeath();

    bool is_armed() const { return child_ > 0; }

private:
    pid_t child_ = -1;
};

}  // namespace lumeofs::fusefs

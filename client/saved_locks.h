// SPDX-License-Identifier: Apache-2.0
// Locks as a successor process reads them. Pure.
#pragma once

#include "common/base/ids.h"
#include "common/base/lock.h"
#include "common/wire/handover.h"

namespace lumeofs::client {

inline wire::SavedLockT saved_lock(InodeId ino, const Lock& lock) {
    wire::SavedLockT saved;
    saved.ino = ino.value;
    saved.handle = lock.handle;
    saved.owner = lock.owner;
    saved.from = lock.from;
    saved.to = lock.to;
    saved.since_ns = lock.since_ns;
    saved.pid = lock.pid;
    saved.type = static_cast<uint8_t>(lock.type);
    saved.flock = lock.flock;
    return saved;
}

inline Lock restored_lock(const wire::SavedLockT& saved) {
    return {.owner = saved.owner,
            .type = static_cast<LockType>(saved.type),
            .from = saved.from,
            .to = saved.to,
            .flock = saved.flock,
            .pid = saved.pid,
            .since_ns = saved.since_ns,
            .handle = saved.handle};
}

}  // namespace lumeofs::client

// SPDX-License-Identifier: Apache-2.0
// A Lock as it goes over the wire. Its handle and its session stay at home.
// Pure.
#pragma once

#include "common/base/lock.h"
#include "common/wire/messages.h"

namespace lumeofs {

inline wire::LockRow row_of(const Lock& lock) {
    return {lock.owner,
            lock.from,
            lock.to,
            lock.since_ns,
            lock.pid,
            static_cast<uint8_t>(lock.type),
            lock.flock};
}

inline Lock lock_of(const wire::LockRow& row, SessionId session = {}) {
    return {row.owner(),
            static_cast<LockType>(row.type()),
            row.from(),
            row.to(),
            row.flock(),
            row.pid(),
            row.since_ns(),
            0,
            session};
}

}  // namespace lumeofs

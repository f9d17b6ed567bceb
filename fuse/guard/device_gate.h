// SPDX-License-Identifier: Apache-2.0
// The device gate keeps a dying client away from /dev/fuse once its recovery begins (U7). Its
// threads end one by one, and some only after the recovery, so nobody can wait for its exit.
//
// The gate is in the ledger's file, whose version covers its layout. It names the thread that is
// reading, and says whether it is closed. It is no robust mutex, because the kernel cannot release
// one after the OOM killer has taken the owner's memory.
// A process has at most one gate, which its signal handler must find. thread-safe.
#pragma once

#include <sys/uio.h>

#include <cstddef>
#include <initializer_list>

#include "common/base/bytes.h"
#include "fuse/guard/shared_memory.h"

namespace lumeofs::fusefs {

inline constexpr size_t kDeviceGateBytes = 64;

// Requires: `memory` has kDeviceGateBytes of zeroes at `offset`. Until then everything passes.
void install_device_gate(SharedMemory memory, size_t offset);

// Both return when no read is under way and none can begin.
// Of a crashed client in this PID namespace. True, once: it has died of a fatal signal.
bool close_device_gate(MutableView gate);
void close_own_device_gate();  // at a fatal signal; async-signal-safe

// Neither returns if the gate is closed.
ssize_t read_through_gate(int device, std::initializer_list<iovec> parts);  // as readv(2)
void pass_device_gate();  // before a reply, which must not outdate a ledger that has been read

}  // namespace lumeofs::fusefs

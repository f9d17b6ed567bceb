// SPDX-License-Identifier: Apache-2.0
// TCP keepalive. A host that loses power closes none of its connections, and by default the kernel
// keeps the idle ones, and so their buffers, for over two hours. It retransmits for 15 minutes on a
// connection that is stuck, although a new one may work. Thread-safe.
#pragma once

#include "common/base/limits.h"

namespace lumeofs {

inline constexpr Nanos kSendStall = 30 * kSecond;

// The connection then fails once the other host has acknowledged nothing, or has accepted none of
// the waiting data, for `patience`.
void enable_keepalive(int socket, Nanos patience);

}  // namespace lumeofs

// SPDX-License-Identifier: Apache-2.0
// The start of a client that continues a mount: after a live upgrade, or after a crash.
// Blocking; for the main thread.
#pragma once

#include "common/env/real_loop.h"
#include "fuse/guard/guard_link.h"
#include "fuse/serving/session.h"

namespace lumeofs::fusefs {

// `start` is the guard's first packet. On success the session is connected and has the old state,
// but has served no request of the kernel. On failure the process must exit without clean-up.
Status take_over(RealLoop& loop, Session& session, GuardLink& guard, GuardPacket& start);

}  // namespace lumeofs::fusefs

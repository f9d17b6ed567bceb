// SPDX-License-Identifier: Apache-2.0
// The mount option `inotify`: it takes the records of the change log in order, and replays those
// that a watch on this host may hear of (docs/design/INOTIFY.md). single-thread: the loop.
#pragma once

#include <memory>

#include "common/env/real_loop.h"
#include "fuse/serving/change_events.h"

namespace lumeofs::fusefs {

class Session;

// Requires: the session is connected to the kernel, and has its predecessor's state.
std::unique_ptr<ChangeEvents> create_inotify_events(RealLoop& loop, Session& session);

}  // namespace lumeofs::fusefs

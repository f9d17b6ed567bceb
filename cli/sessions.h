// SPDX-License-Identifier: Apache-2.0
// The client sessions of this process: one for each cluster, key and volume. All paths of a command
// share it with its name cache, from their resolution to the last change.
// Blocking; single-thread: main.
#pragma once

#include "cli/call.h"
#include "client/remote/remote_fs.h"

namespace lumeofs::cli {

struct Session : client::RemoteFs {
    using RemoteFs::RemoteFs;

    bool has_synced_mounts = false;  // cli/host_barrier.h
};

// Valid until close_sessions(). Errc::unavailable if no leader can be asked.
Result<Session*> session_of(Call& call);
void close_sessions();

}  // namespace lumeofs::cli

// SPDX-License-Identifier: Apache-2.0
// The guard: the process that lumeofs-fuse starts as. It owns the kernel's connection, and runs the
// client as its child, so a service manager or container sees one process for the mount's life.
//
// It passes signals on, restarts a crashed client, also during its stop, and decides a live
// upgrade: each `upgrade` gets one verdict, `replaced` or `failed`, and the latter only once the
// successor is dead (U2). If it gives up it aborts the connection, since a dead client's threads
// may wait in the kernel, and all programs on the mount with them. If the guard itself is killed,
// the client does that, writes back and exits. A shared mount outlives its guard instead
// (shared_guard.h).
// single-thread.
#pragma once

#include <csignal>
#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "fuse/guard/standby_guards.h"
#include "fuse/kernel/mount_options.h"

namespace lumeofs::fusefs {

inline constexpr int kExitMountFailed = 32;  // as mount(8)

// Forks the first client, which calls `client` with its link. `forked` is called in the guard.
// Returns the exit status of the last client. `arguments` include the program's name.
int run_guard(const MountOptions& options,
              std::vector<std::string> arguments,
              const std::function<int(OwnedFd)>& client,
              const std::function<void()>& forked);

// For a shared mount. Without a copy in `standbys`, `client` is the first one; otherwise it serves
// or has died. nullopt: another guard has taken over.
std::optional<int> run_active_guard(const MountOptions& options,
                                    ClientProgram program,
                                    ClientProcess client,
                                    StandbyGuards& standbys);

// Blocks the signals that a guard handles, and returns a signalfd for them.
OwnedFd take_guard_signals();
inline bool is_stop_signal(int number) {
    return number == SIGTERM || number == SIGINT || number == SIGHUP;
}
ClientProgram own_program(std::vector<std::string> arguments);

// For a client's main thread: receives the guard's first packet, and lets it see this thread's end.
std::optional<GuardPacket> meet_guard(GuardLink& guard);
// A client that serves asks for this signal at the guard's death, instead of SIGKILL.
inline constexpr int kGuardDied = SIGPWR;
// The client of a shared mount answers this signal with `upgrade`, unless it is busy.
inline constexpr int kSuccessorWaits = SIGURG;

// The path by which this program was started. Call it before chdir.
const std::string& installed_program();
// Closes the standard files, and sends the log to syslog unless it has a file.
void leave_terminal(LogOptions log);

}  // namespace lumeofs::fusefs

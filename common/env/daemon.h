// SPDX-License-Identifier: Apache-2.0
// Daemon: what the main() of every daemon does besides its own wiring: signals, the exit status.
// single-thread: main.
#pragma once

#include <functional>
#include <string>

#include "common/base/status.h"
#include "common/env/real_loop.h"

namespace lumeofs {

inline constexpr int kExitOk = 0;
inline constexpr int kExitFailure = 1;
inline constexpr int kExitUsage = 64;  // EX_USAGE

struct DaemonSignals {
    std::function<void()> reload;  // SIGHUP, on the loop
    std::function<void()> stop;    // SIGTERM or SIGINT, on the loop
};

// Blocks the signals for all threads: call it before any thread is started.
void block_daemon_signals();
// Runs the loop until it is stopped, handling signals meanwhile (the log is opened anew at
// SIGUSR1, and each minute for a logrotate that signals nobody).
// The first SIGTERM or SIGINT calls stop(), a second one ends the process at once.
void run_daemon(RealLoop& loop, const DaemonSignals& signals);

// Before run_daemon(): waits so long. False: a signal says that the daemon is to end.
bool pause_daemon(Nanos time);
// The same program with the same arguments takes the place of this one, in the same process: all
// files, connections and threads are gone at once. From any thread.
[[noreturn]] void begin_anew(char** argv, const char* program = "/proc/self/exe");

// 64 bits from the kernel's random source.
uint64_t system_random();
std::string host_name();  // of this machine, for people
std::string own_path();   // of the running program; "" if it is not known
// Opens files up to the hard limit: one connection per client, one file per segment.
void raise_file_limit();

}  // namespace lumeofs

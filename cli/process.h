// SPDX-License-Identifier: Apache-2.0
// Processes of a local cluster: started in sessions of their own without any descriptor of ours,
// named by pid files, ended by pid. A pid from a file is believed only when /proc says that it is
// the program that was started with that argument: pids are used again. Waiting is poll(2) on a
// pidfd with a deadline, never a pause of fixed length. single-thread: main.
#pragma once

#include <sys/types.h>

#include <optional>
#include <string>
#include <vector>

#include "common/base/limits.h"
#include "common/base/result.h"

namespace lumeofs::cli {

struct Program {
    std::vector<std::string> arguments;  // [0] is the path of the program
    std::string log_file;                // stdout and stderr are appended; "" = /dev/null
    bool is_daemon = false;              // it runs in /, so that it keeps no mount busy
    // Its standard input. It then writes to our output instead of `log_file`, and a timeout also
    // kills its children.
    std::optional<std::string> input = {};
};

// Starts it in the background (own session, stdin from /dev/null).
Result<pid_t> start_program(const Program& program);
// Runs it and waits for its end, at most `patience` (then it is killed, Errc::timeout). The result
// is its exit status.
Result<int> run_program(const Program& program, Nanos patience);

// The pid in the file if that process runs `program_name` with `argument` among its arguments; 0
// else.
pid_t running_pid(const std::string& pid_file,
                  const std::string& program_name,
                  const std::string& argument);
// A killed program may still be on its way out, with its ports and locks, when it has no memory any
// more and looks like a zombie: a thread of it sits in a sync. Waits for such a one to be gone.
void wait_for_dying(const std::string& pid_file, Nanos patience);
bool is_alive(pid_t pid);  // zombies are not
// True when the process has ended by then. Reaps it if it is our child.
bool wait_for_end(pid_t pid, Nanos patience);
// SIGTERM, wait, SIGKILL, wait. False if it lives on.
bool end_process(pid_t pid, Nanos patience);
// The same for a process that has had its SIGTERM. A second one would make a daemon exit uncleanly.
bool wait_or_kill(pid_t pid, Nanos patience);

// CLOCK_BOOTTIME: for deadlines of commands.
Nanos time_now();
// A breath between two looks at a condition.
void look_again_later(Nanos pause = 20 * kMillisecond);

// Directory of the running executable, "" if unknown.
std::string own_directory();
// Errc::noent: `program` is not in that directory, with the ways to get it. `package` may be "".
Status program_missing(const std::string& program, const std::string& package);
bool write_whole_file(const std::string& path, const std::string& text);  // by rename
Status make_directories(const std::string& path);
// True if something on this machine listens on that TCP port (any address).
bool port_is_listened_on(uint16_t port);
// The last lines of a text file, for people.
std::string tail_of(const std::string& path, size_t lines);

}  // namespace lumeofs::cli

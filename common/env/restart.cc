// SPDX-License-Identifier: Apache-2.0
#include "common/env/restart.h"

#include <fcntl.h>
#include <signal.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cstdio>
#include <cstdlib>
#include <utility>
#include <vector>

#include "common/base/limits.h"
#include "common/base/log.h"
#include "common/env/daemon.h"
#include "common/env/subprocess.h"

namespace lumeofs {
namespace {

constexpr std::string_view kDeleted = " (deleted)";  // so ends the link /proc/self/exe then
constexpr Nanos kFormatsPatience = 3 * kSecond;
constexpr Nanos kConfigCheckPatience = 15 * kSecond;
constexpr size_t kOutputBytesMax = 16 * 1024;
constexpr unsigned kStopSeconds = 90;

struct {
    uint64_t start = 0;
    std::string program;  // as at the start: the file may be renamed since
    std::string config_file;
    bool is_asked = false;
} restart_state;

using OutputDone = std::function<void(Result<std::string>)>;

struct InstalledRun {
    Loop& loop;
    int pid, pipe;
    Nanos deadline;
    OutputDone done;
    std::string output = {};
};

Status no_program() {
    return Status(Errc::io, restart_state.program + " does not run: install it again");
}

void await_output(InstalledRun run) {
    char piece[4096];
    const ssize_t count = read(run.pipe, piece, sizeof piece);
    if (count > 0 && run.output.size() < kOutputBytesMax)
        run.output.append(piece, static_cast<size_t>(count));
    if (count != 0 && run.loop.now() < run.deadline) {
        run.loop.after(10 * kMillisecond, [run] { await_output(run); });
        return;
    }
    close(run.pipe);
    // The HTTP companion's keeper reaps all children: after that the number may be another's.
    if (waitpid(run.pid, nullptr, WNOHANG) == 0) {
        kill(run.pid, SIGKILL);
        waitpid(run.pid, nullptr, 0);
    }
    if (count != 0 && run.output.empty()) return run.done(no_program());
    run.done(run.output);
}

// Collects what the installed program writes to the descriptor `stream`.
void run_installed(Loop& loop,
                   std::vector<std::string> arguments,
                   int stream,
                   Nanos patience,
                   const OutputDone& done) {
    int ends[2];
    if (pipe2(ends, O_CLOEXEC | O_NONBLOCK) != 0) return done(Status(Errc::io, "no pipe"));
    arguments.insert(arguments.begin(), restart_state.program);
    const Result<pid_t> pid = start_subprocess({std::move(arguments), {{stream, ends[1]}}});
    close(ends[1]);
    if (pid) return await_output({loop, *pid, ends[0], loop.now() + patience, done});
    close(ends[0]);
    done(no_program());
}

}  // namespace

void allow_restart(const std::string& config_file) {
    restart_state.config_file = config_file;
    restart_state.start = system_random() | 1;
    restart_state.program = own_path();
    if (restart_state.program.ends_with(kDeleted))
        restart_state.program.resize(restart_state.program.size() - kDeleted.size());
}

uint64_t start_id() { return restart_state.start; }

bool is_program_replaced() { return start_id() != 0 && own_path() != restart_state.program; }

void print_formats() {
    const Release& own = own_release();
    std::printf("%s %u %u\n", own.name.c_str(), own.oldest_format, own.newest_format);
}

void find_installed(Loop& loop, std::function<void(Result<Release>)> done) {
    if (!is_program_replaced()) return done(own_release());
    const auto parse = [done](const Result<std::string>& line) {
        if (!line) return done(line.status());
        Release release;
        char name[256] = "";
        const int fields = std::sscanf(
            line->c_str(), "%255s %u %u", name, &release.oldest_format, &release.newest_format);
        if (fields != 3) return done(no_program());
        release.name = name;
        done(release);
    };
    run_installed(loop, {"-formats"}, STDOUT_FILENO, kFormatsPatience, parse);
}

// The exit status may be reaped elsewhere. A refusal is a line that starts with the program's name.
void check_installed_config(Loop& loop, std::function<void(Status)> done) {
    const auto judge = [done](const Result<std::string>& errors) {
        if (!errors) return done(errors.status());
        const size_t at = ("\n" + *errors).find("\nlumeofs-");
        if (at == std::string::npos) return done(ok_status());
        done(
            Status(Errc::config,
                   "it would not start again: " + errors->substr(at, errors->find('\n', at) - at)));
    };
    run_installed(loop,
                  {"-config", restart_state.config_file, "-check-files"},
                  STDERR_FILENO,
                  kConfigCheckPatience,
                  judge);
}

// Once: a second signal would end the process at once.
void ask_for_restart() {
    if (std::exchange(restart_state.is_asked, true)) return;
    alarm(kStopSeconds);  // systemd bounds only the stops that it has asked for
    kill(getpid(), SIGTERM);
}

int restart_if_asked(char** argv) {
    if (!restart_state.is_asked) return kExitOk;
    alarm(0);
    LFS_LOG(info, "ends, to start again as {}", restart_state.program);
    const char* of_systemd = std::getenv("SYSTEMD_EXEC_PID");
    if (of_systemd && of_systemd == std::to_string(getpid())) return kExitRestart;
    begin_anew(argv, restart_state.program.c_str());
}

}  // namespace lumeofs

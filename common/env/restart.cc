// SPDX-License-Identifier: Apache-2.0
#include "common/env/restart.h"

#include <fcntl.h>
#include <signal.h>
#include <spawn.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cstdio>
#include <cstdlib>
#include <utility>

#include "common/base/limits.h"
#include "common/base/log.h"
#include "common/env/daemon.h"

namespace lumeofs {
namespace {

constexpr std::string_view kDeleted = " (deleted)";  // so ends the link /proc/self/exe then
constexpr Nanos kFormatsPatience = 3 * kSecond;
constexpr unsigned kStopSeconds = 90;

struct {
    uint64_t start = 0;
    std::string program;  // as at the start: the file may be renamed since
    bool is_asked = false;
} restart_state;

struct FormatsQuestion {
    Loop& loop;
    int pid, pipe;
    Nanos deadline;
    std::function<void(Result<Release>)> done;
};

Status no_program() {
    return Status(Errc::io, restart_state.program + " does not run: install it again");
}

// The line is written at once.
void await_formats(const FormatsQuestion& question) {
    char line[256] = "", name[256] = "";
    const bool is_silent = read(question.pipe, line, sizeof line - 1) < 0;
    if (is_silent && question.loop.now() < question.deadline) {
        question.loop.after(10 * kMillisecond, [question] { await_formats(question); });
        return;
    }
    close(question.pipe);
    // The HTTP companion's keeper reaps all children: after that the number may be another's.
    if (waitpid(question.pid, nullptr, WNOHANG) == 0) {
        kill(question.pid, SIGKILL);
        waitpid(question.pid, nullptr, 0);
    }
    Release release;
    if (std::sscanf(line, "%255s %u %u", name, &release.oldest_format, &release.newest_format) != 3)
        return question.done(no_program());
    release.name = name;
    question.done(release);
}

}  // namespace

void allow_restart() {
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
    int ends[2];
    if (pipe2(ends, O_CLOEXEC | O_NONBLOCK) != 0) return done(Status(Errc::io, "no pipe"));
    posix_spawn_file_actions_t files;
    posix_spawn_file_actions_init(&files);
    posix_spawn_file_actions_adddup2(&files, ends[1], STDOUT_FILENO);
    posix_spawn_file_actions_addclosefrom_np(&files, STDERR_FILENO + 1);
    char option[] = "-formats";
    char* words[] = {restart_state.program.data(), option, nullptr};
    int pid = 0;
    const int error = posix_spawn(&pid, words[0], &files, nullptr, words, environ);
    posix_spawn_file_actions_destroy(&files);
    close(ends[1]);
    if (error == 0) return await_formats({loop, pid, ends[0], loop.now() + kFormatsPatience, done});
    close(ends[0]);
    done(no_program());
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

// SPDX-License-Identifier: Apache-2.0
#include "cli/process.h"

#include <absl/cleanup/cleanup.h>
#include <fcntl.h>
#include <poll.h>
#include <sched.h>
#include <signal.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstdio>
#include <cstdlib>
#include <cstring>

#include "common/base/text.h"
#include "common/env/daemon.h"
#include "common/env/subprocess.h"
#include "common/env/whole_file.h"

namespace lumeofs::cli {
namespace {

std::string base_name(const std::string& path) { return path.substr(path.rfind('/') + 1); }

int open_pidfd(pid_t pid) { return static_cast<int>(syscall(SYS_pidfd_open, pid, 0)); }

Status failed(const std::string& what, int error) {
    return Status(Errc::io, what + ": " + std::strerror(error));
}

// posix_spawn returns early in the child's exec. The kernel then still shows our arguments, and
// next none: `running_pid` must not take it for a stranger meanwhile.
void await_arguments(pid_t pid) {
    const std::string file = "/proc/" + std::to_string(pid) + "/cmdline";
    const auto own = read_whole_file("/proc/self/cmdline");
    for (const Nanos end = time_now() + kSecond; own && time_now() < end;) {
        auto text = read_whole_file(file);
        if (!text || (!text->empty() && *text != *own) || !is_alive(pid)) return;
        sched_yield();
    }
}

// Reaps a child; true if `pid` was ours and has ended.
bool reap(pid_t pid, int* status) { return waitpid(pid, status, WNOHANG) == pid; }

// Unlike a pipe, a memory file cannot block us when the program does not read.
Result<pid_t> start_with_input(Subprocess child, const std::string& text) {
    const int input = memfd_create("input", MFD_CLOEXEC);
    if (input < 0) return failed("cannot store a program's input", errno);
    const absl::Cleanup close_input = [input] { close(input); };
    if (pwrite(input, text.data(), text.size(), 0) != std::ssize(text))
        return failed("cannot store a program's input", errno);
    child.descriptors = {{STDIN_FILENO, input}};
    return start_subprocess(std::move(child));
}

Result<pid_t> start_with_log(Subprocess child, const std::string& log_file) {
    const int input = open("/dev/null", O_RDONLY | O_CLOEXEC);
    if (input < 0) return failed("/dev/null", errno);
    const absl::Cleanup close_input = [input] { close(input); };
    const std::string path = log_file.empty() ? "/dev/null" : log_file;
    const int log = open(path.c_str(), O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0600);
    if (log < 0) return failed(path, errno);
    const absl::Cleanup close_log = [log] { close(log); };
    child.descriptors = {{STDIN_FILENO, input}, {STDOUT_FILENO, log}, {STDERR_FILENO, log}};
    return start_subprocess(std::move(child));
}

}  // namespace

Result<pid_t> start_program(const Program& program) {
    Subprocess child{.arguments = program.arguments,
                     .directory = program.is_daemon ? "/" : "",
                     .is_detached = true};
    const Result<pid_t> pid = program.input ? start_with_input(std::move(child), *program.input)
                                            : start_with_log(std::move(child), program.log_file);
    if (pid) await_arguments(*pid);
    return pid;
}

Result<int> run_program(const Program& program, Nanos patience) {
    LFS_ASSIGN(const pid_t pid, start_program(program));
    const Nanos deadline = time_now() + patience;
    const int fd = open_pidfd(pid);
    int status = 0;
    while (!reap(pid, &status)) {
        const Nanos left = deadline - time_now();
        if (left <= 0) {
            kill(program.input ? -pid : pid, SIGKILL);  // not waited for: it may hang in the kernel
            if (fd >= 0) close(fd);
            return Status(Errc::timeout, program.arguments[0] + " did not exit in time");
        }
        pollfd wait = {fd, POLLIN, 0};
        poll(&wait, 1, static_cast<int>(std::min<Nanos>(left / kMillisecond + 1, 1000)));
    }
    if (fd >= 0) close(fd);
    return WIFEXITED(status) ? WEXITSTATUS(status) : 128 + WTERMSIG(status);
}

bool is_alive(pid_t pid) {
    if (pid <= 1) return false;
    auto text = read_whole_file("/proc/" + std::to_string(pid) + "/stat");
    if (!text) return false;
    const size_t close_paren = text->rfind(')');
    if (close_paren == std::string::npos || close_paren + 2 >= text->size()) return false;
    const char state = (*text)[close_paren + 2];
    return state != 'Z' && state != 'X';
}

pid_t running_pid(const std::string& pid_file,
                  const std::string& program_name,
                  const std::string& argument) {
    auto text = read_whole_file(pid_file);
    if (!text) return 0;
    const auto pid = static_cast<pid_t>(std::strtol(text->c_str(), nullptr, 10));
    if (!is_alive(pid)) return 0;
    const std::string proc = "/proc/" + std::to_string(pid);
    char target[4096];
    const ssize_t length = readlink((proc + "/exe").c_str(), target, sizeof target);
    // Empty for a process that holds a key: it is not dumpable, so only root may read the link.
    std::string exe(target, length > 0 ? static_cast<size_t>(length) : 0);
    auto arguments = read_whole_file(proc + "/cmdline");
    if (!arguments) return 0;
    // Rebuilt since it was started: a linker may have renamed the old file before it was deleted.
    if (exe.empty() || exe.ends_with(" (deleted)"))
        exe = arguments->substr(0, arguments->find('\0'));
    if (base_name(exe) != program_name) return 0;
    const std::string wanted = argument + '\0';
    return arguments->find(wanted) == std::string::npos ? 0 : pid;
}

void wait_for_dying(const std::string& pid_file, Nanos patience) {
    auto text = read_whole_file(pid_file);
    if (!text) return;
    const auto pid = static_cast<pid_t>(std::strtol(text->c_str(), nullptr, 10));
    const std::string proc = "/proc/" + std::to_string(pid);
    char target[16];
    if (pid <= 1 || access(proc.c_str(), F_OK) != 0) return;
    if (readlink((proc + "/exe").c_str(), target, sizeof target) >= 0 || errno != ENOENT) return;
    const int fd = open_pidfd(pid);
    if (fd < 0) return;
    pollfd wait = {fd, POLLIN, 0};
    poll(&wait, 1, static_cast<int>(patience / kMillisecond));
    close(fd);
}

bool wait_for_end(pid_t pid, Nanos patience) {
    const Nanos deadline = time_now() + patience;
    const int fd = open_pidfd(pid);
    bool ended = false;
    for (;;) {
        int status = 0;
        ended = reap(pid, &status) || !is_alive(pid);
        const Nanos left = deadline - time_now();
        if (ended || left <= 0) break;
        const auto wait_ms = static_cast<int>(std::min<Nanos>(left / kMillisecond + 1, 500));
        pollfd wait = {fd, POLLIN, 0};
        poll(&wait, fd >= 0 ? 1 : 0, fd >= 0 ? wait_ms : std::min(wait_ms, 20));
    }
    if (fd >= 0) close(fd);
    return ended;
}

bool end_process(pid_t pid, Nanos patience) {
    if (kill(pid, SIGTERM) != 0 && errno == ESRCH) return true;
    return wait_or_kill(pid, patience);
}

bool wait_or_kill(pid_t pid, Nanos patience) {
    kill(pid, SIGCONT);  // a stopped one would never see its SIGTERM
    if (wait_for_end(pid, patience)) return true;
    kill(pid, SIGKILL);
    return wait_for_end(pid, 10 * kSecond);
}

Nanos time_now() {
    timespec now = {};
    clock_gettime(CLOCK_BOOTTIME, &now);
    return static_cast<Nanos>(now.tv_sec) * kSecond + now.tv_nsec;
}

void look_again_later(Nanos pause) {
    timespec time = {pause / kSecond, pause % kSecond};
    nanosleep(&time, nullptr);
}

std::string own_directory() {
    const std::string path = own_path();
    return path.substr(0, path.rfind('/'));
}

Status program_missing(const std::string& program, const std::string& package) {
    return Status(Errc::noent,
                  program + " is not in " + own_directory() + ": " +
                      (package.empty() ? "" : "install the package " + package + ", or ") +
                      "build it in the source tree with `scripts/dev programs " + program + "`");
}

bool write_whole_file(const std::string& path, const std::string& text) {
    const std::string fresh = path + ".new";
    // Others may write in the directory, and have left a link of that name.
    unlink(fresh.c_str());
    FILE* file = std::fopen(fresh.c_str(), "wxe");
    if (!file) return false;
    bool good = std::fwrite(text.data(), 1, text.size(), file) == text.size();
    good = good && std::fflush(file) == 0 && fsync(fileno(file)) == 0;
    good = std::fclose(file) == 0 && good;
    return good && std::rename(fresh.c_str(), path.c_str()) == 0;
}

Status make_directories(const std::string& path) {
    for (size_t at = 1; at <= path.size(); ++at) {
        if (at != path.size() && path[at] != '/') continue;
        const std::string part = path.substr(0, at);
        if (mkdir(part.c_str(), 0755) != 0 && errno != EEXIST) {
            return failed("cannot create the directory " + part, errno);
        }
    }
    return ok_status();
}

bool port_is_listened_on(uint16_t port) {
    char wanted[16];
    std::snprintf(wanted, sizeof wanted, ":%04X", port);
    for (const char* table : {"/proc/net/tcp", "/proc/net/tcp6"}) {
        auto text = read_whole_file(table);
        if (!text) continue;
        // "  0: 0100007F:4A39 00000000:0000 0A …": local address, remote address, state
        for (size_t at = text->find('\n'); at != std::string::npos; at = text->find('\n', at + 1)) {
            char local[64], remote[64], state[8];
            if (std::sscanf(text->c_str() + at, " %*d: %63s %63s %7s", local, remote, state) != 3) {
                continue;
            }
            if (std::string(local).ends_with(wanted) && std::string(state) == "0A") return true;
        }
    }
    return false;
}

std::string tail_of(const std::string& path, size_t lines) {
    auto text = read_whole_file(path);
    if (!text) return "";
    size_t at = text->size();
    for (size_t seen = 0; at > 0; --at) {
        if ((*text)[at - 1] == '\n' && at != text->size() && ++seen == lines) break;
    }
    return text->substr(at);
}

}  // namespace lumeofs::cli

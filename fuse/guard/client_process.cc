// SPDX-License-Identifier: Apache-2.0
#include "fuse/guard/client_process.h"

#include <fcntl.h>
#include <fmt/format.h>
#include <netinet/in.h>
#include <poll.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <sys/times.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cerrno>
#include <csignal>
#include <cstdio>
#include <cstdlib>
#include <cstring>
#include <filesystem>
#include <fstream>
#include <sstream>

#include "common/env/whole_file.h"
#include "fuse/nodes/own_mount.h"

namespace lumeofs::fusefs {
namespace {

constexpr int kProgramFd = kGuardLinkFd + 1;
constexpr int kCannotExecute = 127;
constexpr Nanos kExitAwaited = 200 * kMillisecond;

// The guard has no loop, and needs no finer clock.
Nanos ticks_now() {
    tms unused = {};
    return static_cast<Nanos>(times(&unused)) * (kSecond / sysconf(_SC_CLK_TCK));
}

int execute_in_child(const ClientProgram& program, int link) {
    const int link_copy = fcntl(link, F_DUPFD, kProgramFd + 1);
    const int program_copy = fcntl(program.file.get(), F_DUPFD, kProgramFd + 1);
    dup2(link_copy, kGuardLinkFd);
    dup2(program_copy, kProgramFd);  // it stays open, or an interpreter could not read a script
    closefrom(kProgramFd + 1);
    std::vector<std::string> words = program.arguments;
    words.insert(words.begin() + 1, kGuardedFlag);
    std::vector<char*> pointers;
    pointers.reserve(words.size() + 1);
    for (std::string& word : words) pointers.push_back(word.data());
    pointers.push_back(nullptr);
    fexecve(kProgramFd, pointers.data(), environ);
    const std::string why = std::string("cannot execute the program: ") + std::strerror(errno);
    GuardLink(OwnedFd(kGuardLinkFd)).send(GuardLink::Kind::failed, why);
    _exit(kCannotExecute);
}

std::vector<int> numbers_in(const std::string& directory) {
    std::vector<int> numbers;
    std::error_code gone;
    std::filesystem::directory_iterator at(directory, gone);
    for (; at != std::filesystem::directory_iterator(); at.increment(gone))
        numbers.push_back(std::atoi(at->path().filename().c_str()));
    return numbers;
}

// A remaining thread keeps the sockets open, so the leader would wait 30 s for the session.
void cut_connections(pid_t process) {
    constexpr unsigned kOfThread = O_EXCL;  // PIDFD_THREAD, Linux 6.9
    for (const int thread : numbers_in(fmt::format("/proc/{}/task", process))) {
        const OwnedFd task(static_cast<int>(syscall(SYS_pidfd_open, thread, kOfThread)));
        if (!task || syscall(SYS_tgkill, process, thread, 0) != 0) continue;
        for (const int fd : numbers_in(fmt::format("/proc/{}/task/{}/fd", process, thread))) {
            // The close of a file in the mount would wait for a client.
            std::error_code gone;
            const std::string link = fmt::format("/proc/{}/task/{}/fd/{}", process, thread, fd);
            if (!std::filesystem::read_symlink(link, gone).native().starts_with("socket:"))
                continue;
            const OwnedFd copy(static_cast<int>(syscall(SYS_pidfd_getfd, task.get(), fd, 0)));
            int protocol = 0;
            socklen_t size = sizeof protocol;
            getsockopt(copy.get(), SOL_SOCKET, SO_PROTOCOL, &protocol, &size);
            if (fd > STDERR_FILENO && protocol == IPPROTO_TCP) shutdown(copy.get(), SHUT_RDWR);
        }
    }
}

// Such a process exits only after its successor has started.
bool has_only_triggers(pid_t process) {
    int triggers = 0;
    for (const int thread : numbers_in(fmt::format("/proc/{}/task", process))) {
        if (thread == process) continue;
        const auto name = read_whole_file(fmt::format("/proc/{}/task/{}/comm", process, thread));
        if (!name || !name->starts_with(kTriggerThread)) return false;
        ++triggers;
    }
    return triggers > 0;
}

// As waitpid(2) will report it. 0 if the main thread has not exited, or this one may not know.
int status_of_main_thread(pid_t process) {
    constexpr int kFirstAfterName = 3, kExitCode = 52;  // fields in proc(5)
    const Result<std::string> line = read_whole_file(fmt::format("/proc/{}/stat", process));
    if (!line) return 0;
    std::istringstream fields(line->substr(line->rfind(')') + 1));
    std::string skipped;
    for (int field = kFirstAfterName; field < kExitCode; ++field) fields >> skipped;
    int status = 0;
    fields >> status;
    return status;
}

pid_t process_behind(int pidfd) {
    std::ifstream info(fmt::format("/proc/self/fdinfo/{}", pidfd));
    pid_t pid = 0;
    for (std::string word; info >> word;) {
        if (word == "Pid:") info >> pid;
    }
    return pid;
}

}  // namespace

Result<ClientProcess> ClientProcess::fork_to(const std::function<int(OwnedFd)>& run) {
    int ends[2] = {-1, -1};
    const bool linked = socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0, ends) == 0;
    OwnedFd ours(ends[0]), theirs(ends[1]);
    const pid_t guard = getpid(), child = linked ? fork() : -1;
    if (child < 0)
        return Status(Errc::io, std::string("cannot start a process: ") + std::strerror(errno));
    if (child == 0) {
        close(ours.release());
        if (prctl(PR_SET_PDEATHSIG, SIGKILL) != 0 || getppid() != guard) _exit(EXIT_FAILURE);
        std::exit(run(std::move(theirs)));
    }
    ClientProcess process;
    process.pid_ = child;
    process.pidfd_ = OwnedFd(static_cast<int>(syscall(SYS_pidfd_open, child, 0)));
    process.link_ = GuardLink(std::move(ours));
    process.life_ = LifeSign::create();
    process.started_ = ticks_now();
    return process;
}

Result<ClientProcess> ClientProcess::execute(const ClientProgram& program) {
    return fork_to([&program](OwnedFd link) { return execute_in_child(program, link.release()); });
}

ClientProcess ClientProcess::adopt(const GuardPacket& packet) {
    ClientProcess process;
    process.is_adopted_ = true;
    process.pidfd_ = OwnedFd::copy_of(packet.fds[kProcessSlot].get());
    process.pid_ = process_behind(process.pidfd());
    process.link_ = GuardLink(OwnedFd::copy_of(packet.fds[kLinkSlot].get()));
    process.life_ = LifeSign::watch(OwnedFd::copy_of(packet.fds[kLifeSlot].get()));
    process.started_ = ticks_now();
    return process;
}

Nanos ClientProcess::age() const { return ticks_now() - started_; }

void ClientProcess::signal(int number) const {
    if (is_adopted_) return void(syscall(SYS_pidfd_send_signal, pidfd(), number, nullptr, 0));
    if (!status_) kill(pid_, number);
}

bool ClientProcess::reap() {
    if (status_) return true;
    pollfd exited = {pidfd(), POLLIN, 0};
    int status = SIGKILL;
    if (is_adopted_ ? poll(&exited, 1, 0) == 1 : waitpid(pid_, &status, WNOHANG) == pid_)
        status_ = status;
    return status_.has_value();
}

bool ClientProcess::has_ended() { return reap() || life_.has_ended(); }

void ClientProcess::await_end() {
    while (!has_ended()) poll(nullptr, 0, 2);
    for (const Nanos until = ticks_now() + kExitAwaited; !reap(); poll(nullptr, 0, 2)) {
        if (has_only_triggers(pid_)) return;
        if (ticks_now() >= until) return cut_connections(pid_);
    }
}

int ClientProcess::await_exit() {
    if (int status = 0; !status_ && !is_adopted_ && waitpid(pid_, &status, 0) == pid_)
        status_ = status;
    const int status = status_.value_or(SIGKILL);
    return WIFEXITED(status) ? WEXITSTATUS(status) : 128 + WTERMSIG(status);
}

bool ClientProcess::has_exited() const {
    if (status_) return WIFEXITED(*status_);
    return life_.fatal_signal() == 0 && !WIFSIGNALED(status_of_main_thread(pid_));
}

bool ClientProcess::was_killed() const {
    if (!status_) return life_.fatal_signal() == 0;
    return WIFSIGNALED(*status_) && WTERMSIG(*status_) == SIGKILL;
}

std::string ClientProcess::cause_of_end() const {
    if (is_adopted_) return "has died";
    const int status = status_ ? *status_ : status_of_main_thread(pid_);
    if (WIFSIGNALED(status)) return fmt::format("was killed by signal {}", WTERMSIG(status));
    return status_ ? fmt::format("exited with status {}", WEXITSTATUS(status)) : "has died";
}

}  // namespace lumeofs::fusefs

// SPDX-License-Identifier: Apache-2.0
#include "fuse/guard.h"

#include <fcntl.h>
#include <sys/mount.h>
#include <sys/prctl.h>
#include <sys/sysmacros.h>
#include <sys/wait.h>
#include <unistd.h>

#include <csignal>

namespace lumeofs::fusefs {
namespace {

// Root mounts it where nobody sees it.
int open_connections() {
    const int kind = fsopen("fusectl", FSOPEN_CLOEXEC);
    if (kind < 0) return open("/sys/fs/fuse/connections", O_PATH | O_CLOEXEC);
    fsconfig(kind, FSCONFIG_CMD_CREATE, nullptr, nullptr, 0);
    const int directory = fsmount(kind, FSMOUNT_CLOEXEC, 0);
    close(kind);
    return directory;
}

[[noreturn]] void outlive(pid_t parent, int abort_file) {
    dup2(abort_file, 0);
    closefrom(1);
    setsid();
    prctl(PR_SET_NAME, "lumeofs-guard");
    sigset_t signals;
    sigfillset(&signals);
    sigprocmask(SIG_SETMASK, &signals, nullptr);
    sigemptyset(&signals);
    sigaddset(&signals, SIGPWR);
    prctl(PR_SET_PDEATHSIG, SIGPWR);
    int number = 0;
    if (getppid() == parent) sigwait(&signals, &number);
    _exit(write(0, "1", 1) == 1 ? 0 : 1);
}

}  // namespace

std::unique_ptr<Guard> Guard::start(dev_t device) {
    if (device == 0) return nullptr;
    const int connections = open_connections();
    if (connections < 0) return nullptr;
    const std::string name = std::to_string(minor(device)) + "/abort";
    const int abort_file = openat(connections, name.c_str(), O_WRONLY | O_CLOEXEC);
    close(connections);
    if (abort_file < 0) return nullptr;
    const pid_t parent = getpid(), child = fork();
    if (child == 0) outlive(parent, abort_file);
    if (child > 0) return std::make_unique<Guard>(abort_file, child);
    close(abort_file);
    return nullptr;
}

Guard::~Guard() {
    [[maybe_unused]] const ssize_t aborted = write(abort_file_, "1", 1);
    close(abort_file_);
    if (kill(child_, SIGKILL) == 0) waitpid(child_, nullptr, 0);
}

}  // namespace lumeofs::fusefs

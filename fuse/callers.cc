// SPDX-License-Identifier: Apache-2.0
#include "fuse/callers.h"

#include <fcntl.h>
#include <csignal>
#include <cstdint>
#include <fstream>
#include <sstream>

namespace lumeofs::fusefs {
namespace {

std::ifstream about(pid_t pid, const char* what) {
    return std::ifstream("/proc/" + std::to_string(pid) + "/" + what);
}

constexpr uint64_t bit_of(int signal) { return uint64_t{1} << (signal - 1); }

// Those that end no program by themselves.
constexpr uint64_t kHarmless = bit_of(SIGCHLD) | bit_of(SIGCONT) | bit_of(SIGSTOP) |
                               bit_of(SIGTSTP) | bit_of(SIGTTIN) | bit_of(SIGTTOU) |
                               bit_of(SIGURG) | bit_of(SIGWINCH);

// "PID (COMMAND) STATE PPID PGRP SESSION TTY TPGID FLAGS …"; a command may contain anything.
bool has_ended(pid_t pid) {
    constexpr uint64_t kExiting = 4;  // PF_EXITING
    std::string stat;
    std::ifstream file = about(pid, "stat");
    std::getline(file, stat, '\0');
    std::istringstream fields(stat.substr(stat.rfind(')') + 1));
    std::string skipped;
    for (int i = 0; i < 6; ++i) fields >> skipped;
    uint64_t flags = kExiting;
    fields >> flags;
    return (flags & kExiting) != 0;
}

}  // namespace

std::string command_of(pid_t pid) {
    std::string name;
    std::ifstream comm = about(pid, "comm");
    std::getline(comm, name);
    return name;
}

// A signal waits for the program to come back from its call, and will end it then; or it has ended,
// and closes its files.
bool is_dying(pid_t pid) {
    std::ifstream status = about(pid, "status");
    if (!status) return true;
    uint64_t pending = 0, handled = 0;
    for (std::string line; std::getline(status, line);) {
        const std::string field = line.substr(0, 7);
        const auto mask = [&line] { return std::stoull(line.substr(7), nullptr, 16); };
        if (field == "SigPnd:" || field == "ShdPnd:") pending |= mask();
        if (field == "SigBlk:" || field == "SigIgn:" || field == "SigCgt:") handled |= mask();
    }
    return (pending & ~handled & ~kHarmless) != 0 || has_ended(pid);
}

bool belongs_to(pid_t pid, pid_t process) {
    for (int depth = 0; pid > 1 && depth < 64; ++depth) {
        std::ifstream status = about(pid, "status");
        pid = 0;
        for (std::string line; std::getline(status, line);) {
            if (line.starts_with("Tgid:") && std::stoi(line.substr(5)) == process) return true;
            if (line.starts_with("PPid:")) pid = std::stoi(line.substr(5));
        }
    }
    return false;
}

// "NUMBER DESCRIPTOR COMMAND …", or "running" if it has not fallen asleep yet.
bool waits_as_process(pid_t pid) {
    std::string number, descriptor;
    int command = 0;
    about(pid, "syscall") >> number >> descriptor >> std::hex >> command;
    return !number.empty() && command != F_OFD_SETLKW;
}

bool has_group(pid_t pid, gid_t group) {
    std::ifstream status = about(pid, "status");
    for (std::string line; std::getline(status, line);) {
        if (line.starts_with("Groups:\t"))
            return (" " + line.substr(8)).find(" " + std::to_string(group) + " ") !=
                   std::string::npos;
    }
    return false;
}

}  // namespace lumeofs::fusefs

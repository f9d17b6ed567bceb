// SPDX-License-Identifier: Apache-2.0
#include "fuse/callers/callers.h"

#include <fcntl.h>
#include <linux/capability.h>
#include <sched.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/sysmacros.h>
#include <unistd.h>
#include <algorithm>
#include <csignal>
#include <filesystem>
#include <fstream>
#include <set>
#include <sstream>
#include <vector>

#include "common/env/mount_table.h"
#include "fuse/callers/process_probe.h"

namespace lumeofs::fusefs {
namespace {

constexpr int kLooksUntilAsleep = 5'000;  // about 10 us each

// One of another PID namespace shows other processes under the same numbers.
bool is_proc_ours() {
    static const bool ours = [] {
        std::error_code missing;
        return std::filesystem::read_symlink("/proc/self", missing) == std::to_string(getpid());
    }();
    return ours;
}

std::ifstream about(pid_t pid, const char* what) {
    if (pid <= 0 || !is_proc_ours()) return std::ifstream("");
    return std::ifstream("/proc/" + std::to_string(pid) + "/" + what);
}

constexpr uint64_t bit_of(int signal) { return uint64_t{1} << (signal - 1); }

// Those that end no program by themselves.
constexpr uint64_t kHarmless = bit_of(SIGCHLD) | bit_of(SIGCONT) | bit_of(SIGSTOP) |
                               bit_of(SIGTSTP) | bit_of(SIGTTIN) | bit_of(SIGTTOU) |
                               bit_of(SIGURG) | bit_of(SIGWINCH);

// The process of a thread, its parent, and so on; but for init.
std::vector<pid_t> line_of(pid_t pid) {
    std::vector<pid_t> processes;
    while (pid > 1 && processes.size() < 64) {
        std::ifstream status = about(pid, "status");
        pid = 0;
        for (std::string line; std::getline(status, line);) {
            if (line.starts_with("Tgid:")) processes.push_back(std::stoi(line.substr(5)));
            if (line.starts_with("PPid:")) pid = std::stoi(line.substr(5));
        }
    }
    return processes;
}

// By /proc alone: a look at the file itself would ask this very thread.
bool has_descriptor(pid_t pid, dev_t device, uint64_t ino) {
    if (pid <= 0 || !is_proc_ours()) return false;
    std::set<std::string> ours;  // numbers of mounts
    for (const HostMount& mount : read_mount_table("/proc/" + std::to_string(pid) + "/mountinfo")) {
        if (mount.device == device) ours.insert(std::to_string(mount.id));
    }
    std::error_code gone;
    std::filesystem::directory_iterator at("/proc/" + std::to_string(pid) + "/fdinfo", gone);
    for (; at != std::filesystem::directory_iterator(); at.increment(gone)) {
        std::ifstream info(at->path());
        std::string skipped, mount, number;  // "pos: N flags: N mnt_id: N ino: N"
        for (int i = 0; i < 5; ++i) info >> skipped;
        info >> mount >> skipped >> number;
        if (ours.contains(mount) && number == std::to_string(ino)) return true;
    }
    return false;
}

// A signal waits for the program to come back from its call, and will end it then; or it has ended,
// and closes its files. By then it has no memory, like a kernel thread; only those ignore SIGSTOP.
bool shows_death(pid_t pid, uint64_t even_if_caught = 0) {
    std::ifstream status = about(pid, "status");
    if (!status) return true;
    uint64_t pending = 0, handled = 0;
    bool has_memory = false, is_of_kernel = false;
    for (std::string line; std::getline(status, line);) {
        const std::string field = line.substr(0, 7);
        const auto mask = [&line] { return std::stoull(line.substr(7), nullptr, 16); };
        if (field == "VmSize:") has_memory = true;
        if (field == "SigIgn:") is_of_kernel = (mask() & bit_of(SIGSTOP)) != 0;
        if (field == "SigPnd:" || field == "ShdPnd:") pending |= mask();
        if (field == "SigBlk:" || field == "SigIgn:") handled |= mask();
        if (field == "SigCgt:") handled |= mask() & ~even_if_caught;
    }
    return (pending & ~handled & ~kHarmless) != 0 || (!has_memory && !is_of_kernel);
}

}  // namespace

int32_t caller_id(pid_t pid, uid_t uid) {
    static const bool hides_others = geteuid() != 0 && !about(1, "status");  // hidepid
    if (pid > 0 && is_proc_ours() && (!hides_others || about(pid, "status"))) return pid;
    const bool is_own_thread = pid > 0 && syscall(SYS_tgkill, getpid(), pid, 0) == 0;
    return is_own_thread ? pid : client::unidentified_pid(uid);
}

// They have no process group, which is quick to ask and rare otherwise.
bool is_kernel_thread(pid_t pid) {
    if (pid <= 0 || getpgid(pid) != 0) return false;
    std::ifstream status = about(pid, "status");
    for (std::string line; std::getline(status, line);) {
        if (line.starts_with("SigIgn:"))
            return (std::stoull(line.substr(7), nullptr, 16) & bit_of(SIGSTOP)) != 0;
    }
    return false;
}

std::optional<FileUser> file_user_of(pid_t pid) {
    FileUser user = {};
    const auto last_of = [](const std::string& line) {
        return static_cast<uid_t>(std::stoul(line.substr(line.rfind('\t'))));
    };
    std::ifstream status = about(pid, "status");
    for (std::string line; std::getline(status, line);) {
        if (line.starts_with("Uid:")) user.uid = last_of(line);
        if (line.starts_with("Gid:")) user.gid = last_of(line);
        if (line.starts_with("VmSize:")) return user;  // a thread of the kernel has no memory
    }
    return std::nullopt;
}

bool shares_our_files(pid_t pid) {
    const auto identity = [](const std::string& path) {
        struct statx found = {};
        statx(AT_FDCWD, path.c_str(), AT_STATX_DONT_SYNC, STATX_INO, &found);
        return std::tuple(found.stx_ino, found.stx_dev_major, found.stx_dev_minor);
    };
    const auto is_same = [&](const std::string& what) {
        const auto ours = identity("/proc/self/" + what);
        return std::get<0>(ours) != 0 &&
               ours == identity("/proc/" + std::to_string(pid) + "/" + what);
    };
    return pid > 0 && is_proc_ours() && is_same("ns/mnt") && is_same("root");
}

// "NUMBER ARGUMENT …", or "running" if it has not fallen asleep yet.
SystemCall call_of(pid_t pid) {
    SystemCall call;
    for (int tries = 0; tries < kLooksUntilAsleep; ++tries, sched_yield()) {
        std::ifstream line = about(pid, "syscall");
        if (line.peek() == 'r') continue;
        if (!(line >> call.number)) return {};
        for (uint64_t& argument : call.arguments) line >> std::hex >> argument;
        line >> call.stack_pointer;
        break;
    }
    return call;
}

std::string command_of(pid_t pid) {
    std::string name;
    std::ifstream comm = about(pid, "comm");
    std::getline(comm, name);
    return name;
}

bool is_dying(pid_t pid) {
    return probe_process([pid] { return shows_death(pid); });
}

bool is_asked_to_end(pid_t pid) {
    return probe_process(
        [pid] { return shows_death(pid, bit_of(SIGINT) | bit_of(SIGQUIT) | bit_of(SIGTERM)); });
}

bool belongs_to(pid_t pid, pid_t process) {
    return probe_process([=] {
        const std::vector<pid_t> its = line_of(process);
        return !its.empty() && std::ranges::count(line_of(pid), its.front()) > 0;
    });
}

bool has_open(pid_t pid, dev_t device, uint64_t ino) {
    return probe_process([=] {
        return std::ranges::any_of(line_of(pid),
                                   [=](pid_t one) { return has_descriptor(one, device, ino); });
    });
}

// "FROM-TO rw-s OFFSET MAJOR:MINOR INODE PATH"
std::optional<bool> has_writable_mapping(pid_t pid, dev_t device, uint64_t ino) {
    std::ifstream maps = about(pid, "maps");
    if (maps.peek() == std::ifstream::traits_type::eof()) return std::nullopt;
    for (std::string line; std::getline(maps, line);) {
        std::istringstream fields(line);
        std::string skipped, mode;
        unsigned high = 0, low = 0;
        char colon = 0;
        uint64_t number = 0;
        fields >> skipped >> mode >> skipped >> std::hex >> high >> colon >> low >> std::dec >>
            number;
        if (fields && makedev(high, low) == device && number == ino && mode[1] == 'w' &&
            mode.ends_with('s'))
            return true;
    }
    return false;
}

bool kill_process_of(pid_t thread) { return syscall(SYS_tkill, thread, SIGKILL) == 0; }

// "NUMBER DESCRIPTOR COMMAND …", or "running" if it has not fallen asleep yet. An unknown caller
// counts as a process, because a needless EDEADLK does less harm than a wait without end.
bool waits_as_process(pid_t pid) {
    std::string number, descriptor;
    int command = 0;
    about(pid, "syscall") >> number >> descriptor >> std::hex >> command;
    return command != F_OFD_SETLKW;
}

bool changes_data(const SystemCall& call) {
    constexpr long kCalls[] = {SYS_fallocate,
                               SYS_write,
                               SYS_writev,
                               SYS_pwrite64,
                               SYS_pwritev,
                               SYS_pwritev2,
                               SYS_sendfile,
                               SYS_splice,
                               SYS_io_submit,
                               SYS_copy_file_range};
    return std::ranges::count(kCalls, call.number) > 0;
}

client::ThreadState thread_state(pid_t pid) {
    constexpr long kWrites[] = {SYS_write, SYS_writev, SYS_pwrite64, SYS_pwritev, SYS_pwritev2};
    client::ThreadState state;
    // /proc/PID/io would sum up all threads of the process.
    std::ifstream io = about(pid, ("task/" + std::to_string(pid) + "/io").c_str());
    std::string field;
    for (uint64_t value = 0; io >> field >> value;) {
        if (field == "syscw:") state.writes_finished = value;
    }
    std::ifstream call = about(pid, "syscall");
    if (long number = 0; call.peek() == 'r') {
        state.may_be_writing = true;
    } else if (call >> number) {
        state.may_be_writing = std::ranges::count(kWrites, number) > 0;
    }
    about(pid, "schedstat") >> state.processor_time;
    return state;
}

bool is_renaming(const SystemCall& call) {
#ifdef SYS_rename
    if (call.number == SYS_rename) return true;
#endif
    return call.number == SYS_renameat || call.number == SYS_renameat2;
}

// For the stack pointer, see needs_only_permissions().
bool is_reading(const SystemCall& call) {
    return call.stack_pointer > UINT32_MAX && (call.number == SYS_read || call.number == SYS_readv);
}

bool passes_through(const SystemCall& call) {
    // clang-format off
    constexpr long kPassing[] = {
        SYS_renameat, SYS_renameat2, SYS_newfstatat, SYS_statx, SYS_statfs, SYS_faccessat,
        SYS_faccessat2, SYS_readlinkat, SYS_mkdirat, SYS_mknodat, SYS_unlinkat, SYS_linkat,
        SYS_symlinkat, SYS_fchmodat, SYS_fchownat, SYS_utimensat, SYS_truncate, SYS_execve,
        SYS_getxattr, SYS_lgetxattr, SYS_setxattr, SYS_lsetxattr, SYS_listxattr, SYS_llistxattr,
        SYS_removexattr, SYS_lremovexattr, SYS_bind, SYS_connect, SYS_execveat,
        452, 463, 464, 465, 466,  // fchmodat2 and the four *xattrat, which older headers lack
#ifdef SYS_rename
        SYS_rename, SYS_stat, SYS_lstat, SYS_readlink, SYS_mkdir, SYS_rmdir, SYS_mknod,
        SYS_unlink, SYS_link, SYS_symlink, SYS_chmod, SYS_chown, SYS_lchown, SYS_creat,
        SYS_utime, SYS_utimes, SYS_futimesat,
#endif
    };
    // clang-format on
    const auto opens_file = [](uint64_t flags) {
        return (flags & O_PATH) == 0 && (flags & O_TMPFILE) != O_DIRECTORY;
    };
#ifdef SYS_open
    // A 32-bit program mounts by this number.
    if (call.number == SYS_access) return call.arguments[1] <= (R_OK | W_OK | X_OK);
    if (call.number == SYS_open) return opens_file(call.arguments[1]);
#endif
    if (call.number == SYS_openat) return opens_file(call.arguments[2]);
    return std::ranges::count(kPassing, call.number) > 0;
}

bool needs_only_permissions(const SystemCall& call) {
    // clang-format off
    constexpr long kPathCalls[] = {
        SYS_openat, SYS_openat2, SYS_mkdirat, SYS_mknodat, SYS_unlinkat, SYS_linkat, SYS_symlinkat,
#ifdef SYS_open
        SYS_open, SYS_creat, SYS_mkdir, SYS_unlink, SYS_link, SYS_symlink,
#endif
    };
    // clang-format on
    // A 32-bit program numbers its calls differently. A worker of io_uring has no stack of its own
    // in user space, and shows the call during which it was created.
    if (call.stack_pointer <= UINT32_MAX) return false;
    return is_renaming(call) || std::ranges::count(kPathCalls, call.number) > 0;
}

bool lacks_fsetid(pid_t pid) {
    std::ifstream status = about(pid, "status");
    for (std::string line; std::getline(status, line);) {
        if (line.starts_with("CapEff:"))
            return (std::stoull(line.substr(7), nullptr, 16) >> CAP_FSETID & 1) == 0;
    }
    return true;
}

InUse working_directories(dev_t device, const std::set<pid_t>& threads) {
    InUse found;
    const auto stands_here = [&](const std::string& pid) {
        ++found.processes;
        struct statx its = {};
        const std::string link = "/proc/" + pid + "/cwd";
        const int flags = AT_STATX_DONT_SYNC | AT_NO_AUTOMOUNT;
        const bool here = statx(AT_FDCWD, link.c_str(), flags, STATX_INO, &its) == 0 &&
                          makedev(its.stx_dev_major, its.stx_dev_minor) == device;
        std::error_code unknown;
        if (here && found.inodes.insert(its.stx_ino).second &&
            std::filesystem::read_symlink(link, unknown).native().ends_with(" (deleted)")) {
            found.nameless.insert(its.stx_ino);
        }
        return here;
    };
    std::error_code gone;
    std::filesystem::directory_iterator at("/proc", gone);
    for (; at != std::filesystem::directory_iterator(); at.increment(gone)) {
        const std::string name = at->path().filename();
        if (std::isdigit(name[0]) != 0) stands_here(name);
    }
    for (pid_t thread : threads) {
        if (stands_here(std::to_string(thread))) found.threads.insert(thread);
    }
    return found;
}

bool has_group(pid_t pid, gid_t group) {
    std::ifstream status = about(pid, "status");
    for (std::string line; std::getline(status, line);) {
        if (line.starts_with("Gid:") && line.ends_with("\t" + std::to_string(group))) return true;
        if (line.starts_with("Groups:\t"))
            return (" " + line.substr(8)).find(" " + std::to_string(group) + " ") !=
                   std::string::npos;
    }
    return false;
}

}  // namespace lumeofs::fusefs

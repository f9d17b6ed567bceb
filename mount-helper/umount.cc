// SPDX-License-Identifier: Apache-2.0
// umount.fuse.lumeofs: what umount(8) runs for a mount of LumeoFS, also for systemd at a shutdown.
//
// The kernel unmounts a FUSE file system without a word to it. So the helper keeps a copy of the
// mount that nobody else can reach, lets umount(8) do its work, and then waits through the copy
// until all that was answered is durable, as `lumeofs sync` does. Only root can make that copy. For
// others the wait comes first. It may run as root: of the environment, it reads only
// SYSTEMD_EXEC_PID.
#include <fcntl.h>
#include <poll.h>
#include <sched.h>
#include <sys/mount.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <sys/xattr.h>
#include <unistd.h>

#include <cerrno>
#include <csignal>
#include <cstdio>
#include <cstdlib>
#include <cstring>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "mount-helper/invocation.h"

namespace {

constexpr const char* kSyncAttribute = "system.lumeofs.sync";  // as in common/admin/figures.h
constexpr int kSilentMs = 2'000;
constexpr const char* kStatsAttribute = "system.lumeofs.stats";
constexpr int kPatienceMs = 55'000;  // after that, without progress; systemd gives up after 90 s
constexpr int kLetGoMs = 3'000;
constexpr int kSilentTries = 20;
constexpr int kRetryPauseMs = 20;

struct Order {
    std::string directory;
    std::string mount_namespace;
    bool at_once = false;
};

// DIR [-flnrv] [-N NAMESPACE] [-t TYPE]
Order read_order(int argc, char** argv) {
    Order order;
    opterr = 0;  // umount(8) gets the same words, and judges them
    for (int flag = 0; (flag = getopt(argc, argv, "-flnrvN:t:")) != -1;) {
        if (flag == 1) order.directory = optarg;
        if (flag == 'N') order.mount_namespace = optarg;
        if (flag == 'f' || flag == 'l') order.at_once = true;
    }
    if (optind < argc) order.directory = argv[optind];
    return order;
}

// -1: it cannot be had.
int copy_of_mount(const Order& order) {
    if (!order.mount_namespace.empty()) return -1;
    const unsigned flags = OPEN_TREE_CLONE | OPEN_TREE_CLOEXEC;
    return static_cast<int>(syscall(SYS_open_tree, AT_FDCWD, order.directory.c_str(), flags));
}

// In a child. "": the mount's namespace cannot be entered.
std::string enter_mount(const Order& order, int copy) {
    const char* space = order.mount_namespace.c_str();
    if (*space != '\0' && setns(open(space, O_RDONLY), CLONE_NEWNS) != 0) return "";
    return copy < 0 ? order.directory : "/proc/self/fd/" + std::to_string(copy);
}

// Compact JSON, or "".
std::string figures_of(const std::string& path) {
    std::string text(64 * 1024, '\0');
    const ssize_t size = getxattr(path.c_str(), kStatsAttribute, text.data(), text.size());
    text.resize(size < 0 ? 0 : static_cast<size_t>(size));
    return text;
}

bool is_loss(int error) { return error == EIO || error == ENOSPC || error == EDQUOT; }

// Only fences have a "text". It is printed as JSON has escaped it.
void name_fences(const Order& order, const std::string& figures) {
    constexpr std::string_view kKey = "\"text\":\"";
    size_t at = figures.find(kKey);
    if (at == std::string::npos) return;
    for (size_t end = 0; at != std::string::npos; at = figures.find(kKey, end)) {
        end = at += kKey.size();
        while (end < figures.size() && figures[end] != '"') end += figures[end] == '\\' ? 2U : 1U;
        const std::string text = figures.substr(at, end - at);
        std::fprintf(stderr, "umount: %s: %s\n", order.directory.c_str(), text.c_str());
    }
    std::fprintf(stderr,
                 "umount: %s: that ends with the mount, or with `lumeofs sync --accept-loss DIR`\n",
                 order.directory.c_str());
}

int sync_now(const Order& order, int copy) {
    const std::string path = enter_mount(order, copy);
    if (path.empty()) return EINVAL;
    const int error = getxattr(path.c_str(), kSyncAttribute, nullptr, 0) < 0 ? errno : 0;
    if (is_loss(error)) name_fences(order, figures_of(path));
    return error;
}

// In a child. Writes a byte whenever the mount has less data to write than a second before.
void report_progress(const Order& order, int copy, int to) {
    constexpr std::string_view kKey = "\"dirty_bytes\":";
    const std::string path = enter_mount(order, copy);
    for (unsigned long long before = 0;; sleep(1)) {
        const std::string text = figures_of(path);
        const size_t at = text.find(kKey);
        if (at == std::string::npos) return;
        const unsigned long long now = std::strtoull(&text[at + kKey.size()], nullptr, 10);
        if (now < std::exchange(before, now) && write(to, "", 1) != 1) return;
    }
}

// False: write-back has made no progress for kPatienceMs, and `ended` is still not readable.
bool ends_with_progress(const Order& order, int copy, int ended) {
    int progress[2] = {-1, -1};
    const pid_t watcher = pipe2(progress, O_CLOEXEC) == 0 ? fork() : -1;
    if (watcher == 0) {
        prctl(PR_SET_PDEATHSIG, SIGKILL);
        report_progress(order, copy, progress[1]);
        _exit(0);
    }
    pollfd events[2] = {{ended, POLLIN, 0}, {progress[0], POLLIN, 0}};
    char byte = 0;
    while (poll(events, 2, kPatienceMs) > 0 && events[0].revents == 0 &&
           read(progress[0], &byte, 1) == 1) {
    }
    close(progress[1]);
    if (watcher > 0) {
        // It must let go of the mount, but a stopped mount may keep it from exiting.
        kill(watcher, SIGKILL);
        while (poll(&events[1], 1, kLetGoMs) > 0 && read(progress[0], &byte, 1) == 1) {
        }
    }
    close(progress[0]);
    return events[0].revents != 0;
}

// 0, or an errno. A child asks: only a fatal signal ends the wait for a mount that stands still.
int sync_in_time(const Order& order, int copy) {
    int ends[2];
    const pid_t child = pipe2(ends, O_CLOEXEC) == 0 ? fork() : -1;
    if (child < 0) return errno;
    if (child == 0) _exit(sync_now(order, copy));
    close(ends[1]);
    const auto ends_within = [&](int ms) {
        pollfd end = {ends[0], POLLIN, 0};
        return poll(&end, 1, ms) > 0;
    };
    if (!ends_within(kSilentMs)) {
        std::fprintf(stderr,
                     "umount: %s: waiting for the last changes to be written; see "
                     "`lumeofs status`\n",
                     order.directory.c_str());
        if (!ends_with_progress(order, copy, ends[0])) kill(child, SIGKILL);
    }
    int status = 0;
    const bool ended = ends_within(kLetGoMs) && waitpid(child, &status, 0) == child;
    return ended && WIFEXITED(status) ? WEXITSTATUS(status) : ETIMEDOUT;
}

// "": none. Another user's mount may not be asked.
std::string complaint(int error) {
    if (is_loss(error)) {
        return "changes that the mount had acknowledged are lost; its log lists them "
               "(log_file, or `journalctl -t lumeofs-fuse`)";
    }
    switch (error) {
        case 0:
        case EACCES: return "";
        case ENOTCONN: return "lumeofs-fuse had died; unsynced changes may be lost";
        case ETIMEDOUT:
            return "the last changes may not be durable yet; lumeofs-fuse is still writing them, "
                   "so keep this host running until it exits, and see `lumeofs status`";
        default: return std::string("the last changes may be lost: ") + std::strerror(error);
    }
}

// The exit status. To clear a dead mount away is no failure.
int sync_and_tell(const Order& order, int copy) {
    const int error = sync_in_time(order, copy);
    const std::string trouble = complaint(error);
    if (trouble.empty()) return 0;
    std::fprintf(stderr, "umount: %s: %s\n", order.directory.c_str(), trouble.c_str());
    return error == ENOTCONN ? 0 : 1;
}

int run_program(std::vector<std::string> words, bool is_silent = false) {
    std::vector<char*> pointers;
    for (std::string& word : words) pointers.push_back(word.data());
    pointers.push_back(nullptr);
    const pid_t child = fork();
    if (child == 0) {
        if (is_silent) dup2(open("/dev/null", O_WRONLY | O_CLOEXEC), STDERR_FILENO);
        char* environment[] = {nullptr};
        execve(pointers[0], pointers.data(), environment);
    }
    int status = 0;
    if (child > 0 && waitpid(child, &status, 0) == child && WIFEXITED(status))
        return WEXITSTATUS(status);
    std::fprintf(stderr, "umount.fuse.lumeofs: cannot run %s: %s\n", pointers[0], strerror(errno));
    if (child == 0) _exit(32);
    return 32;
}

// The client's own threads make the mount busy for moments, as for an inotify event.
int unmount(std::vector<std::string> words, int silent_tries) {
    words.insert(words.begin(), {"/bin/umount", "--internal-only", "--no-canonicalize"});
    for (; silent_tries > 0; --silent_tries, poll(nullptr, 0, kRetryPauseMs)) {
        if (run_program(words, true) == 0) return 0;
    }
    return run_program(std::move(words));
}

}  // namespace

int main(int argc, char** argv) {
    const std::vector<std::string> words(argv + 1, argv + argc);
    const Order order = read_order(argc, argv);
    if (order.directory.empty()) {
        std::fprintf(stderr, "usage: umount.fuse.lumeofs DIR [-flnrv] [-N NAMESPACE] [-t TYPE]\n");
        return 1;
    }
    // At a shutdown, systemd unmounts while services still run (fuse/guard/host_order.h).
    if (is_run_by_systemd()) run_program({find_client_program(), "--await-users"});
    if (order.at_once) return unmount(words, 0);
    const int copy = copy_of_mount(order);
    const int synced = copy < 0 ? sync_and_tell(order, copy) : 0;
    if (const int refused = unmount(words, kSilentTries); refused != 0) return refused;
    return copy < 0 ? synced : sync_and_tell(order, copy);
}

// SPDX-License-Identifier: Apache-2.0
// umount.fuse.lumeofs: what umount(8) runs for a mount of LumeoFS, also for systemd at a shutdown.
//
// The kernel unmounts a FUSE file system without a word to it. So the helper first waits until all
// that the mount has answered is durable, as `lumeofs sync` does. Then umount(8) does the rest.
// It may run as root: nothing of the environment is looked at.
#include <fcntl.h>
#include <poll.h>
#include <sched.h>
#include <sys/wait.h>
#include <sys/xattr.h>
#include <unistd.h>

#include <cerrno>
#include <csignal>
#include <cstdio>
#include <cstring>
#include <string>
#include <vector>

namespace {

constexpr const char* kSyncAttribute = "system.lumeofs.sync";  // as in common/admin/figures.h
constexpr int kSilentMs = 2'000;
constexpr int kPatienceMs = 58'000;  // after that; systemd gives up after 90 s
constexpr int kLetGoMs = 3'000;

struct Order {
    std::string directory;
    std::string mount_namespace;
    bool at_once = false;
};

// DIR [-flnrv] [-N NAMESPACE] [-t TYPE]
Order read_order(const std::vector<std::string>& words) {
    Order order;
    for (size_t i = 0; i < words.size(); ++i) {
        const std::string& word = words[i];
        if ((word == "-N" || word == "-t") && i + 1 < words.size()) {
            if (word == "-N") order.mount_namespace = words[i + 1];
            ++i;
        } else if (word.starts_with('-')) {
            order.at_once |= word.find_first_of("fl") != std::string::npos;
        } else {
            order.directory = word;
        }
    }
    return order;
}

int sync_now(const Order& order) {
    const char* space = order.mount_namespace.c_str();
    if (*space != '\0' && setns(open(space, O_RDONLY), CLONE_NEWNS) != 0) return errno;
    return getxattr(order.directory.c_str(), kSyncAttribute, nullptr, 0) < 0 ? errno : 0;
}

// 0, or an errno. A child asks: only a fatal signal ends the wait for a mount that stands still.
int sync_in_time(const Order& order) {
    int ends[2];
    const pid_t child = pipe2(ends, O_CLOEXEC) == 0 ? fork() : -1;
    if (child < 0) return errno;
    if (child == 0) _exit(sync_now(order));
    close(ends[1]);
    const auto ends_within = [&](int ms) {
        pollfd end = {ends[0], POLLIN, 0};
        return poll(&end, 1, ms) > 0;
    };
    if (!ends_within(kSilentMs)) {
        std::fprintf(stderr,
                     "umount: %s: waiting up to a minute for the cluster to take the last changes; "
                     "`umount -l` does not wait\n",
                     order.directory.c_str());
        if (!ends_within(kPatienceMs)) kill(child, SIGKILL);
    }
    int status = 0;
    const bool ended = ends_within(kLetGoMs) && waitpid(child, &status, 0) == child;
    return ended && WIFEXITED(status) ? WEXITSTATUS(status) : ETIMEDOUT;
}

// Null: nothing to say. A dead mount has nothing to sync, and another user's may not be asked.
const char* complaint(int error) {
    switch (error) {
        case EIO:
        case ENOSPC: return "changes that the mount had answered are lost; its log names them";
        case ETIMEDOUT:
            return "the last changes may not be durable yet; lumeofs-fuse tries for another "
                   "minute, "
                   "so keep this host running, and see `lumeofs status`";
        default: return nullptr;
    }
}

int unmount(std::vector<std::string> words) {
    words.insert(words.begin(), {"/bin/umount", "--internal-only", "--no-canonicalize"});
    std::vector<char*> pointers;
    for (std::string& word : words) pointers.push_back(word.data());
    pointers.push_back(nullptr);
    const pid_t child = fork();
    if (child == 0) {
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

}  // namespace

int main(int argc, char** argv) {
    const std::vector<std::string> words(argv + 1, argv + argc);
    const Order order = read_order(words);
    if (order.directory.empty()) {
        std::fprintf(stderr, "usage: umount.fuse.lumeofs DIR [-flnrv] [-N NAMESPACE] [-t TYPE]\n");
        return 1;
    }
    const char* trouble = order.at_once ? nullptr : complaint(sync_in_time(order));
    if (trouble) std::fprintf(stderr, "umount: %s: %s\n", order.directory.c_str(), trouble);
    const int status = unmount(words);
    return status == 0 && trouble ? 1 : status;
}

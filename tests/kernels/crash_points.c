// SPDX-License-Identifier: Apache-2.0
// Preloaded into lumeofs-fuse, this makes a client die at an exact point. A test chooses the point
// by creating a file in the directory MARKS, which is a macro:
//   exit, fault    the main thread ends or gets SIGSEGV, and another one reads as late as it can
//   old, both      the old client of an upgrade dies before it answers the command, or each does
//   node-N         it dies after it has answered a lookup with inode N
#define _GNU_SOURCE
#include <dlfcn.h>
#include <linux/fuse.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/uio.h>
#include <unistd.h>

#ifndef MARKS
#define MARKS "marks"
#endif

static _Atomic int has_handed_over;

static int exists(const char* mark) { return access(mark, F_OK) == 0; }

// NOLINTNEXTLINE(bugprone-signal-handler): a raw system call is safe there
static void end_thread(int number) { syscall(SYS_exit, number); }

// The late read happens once somebody waits for its thread, or else after the recovery.
static void release_reader(void) {
    rmdir(MARKS "/held");
    while (exists(MARKS "/reading")) poll(NULL, 0, 1);
}

int tgkill(pid_t process, pid_t thread, int number) {
    static _Atomic int looks;
    if (number == 0 && ++looks > 1) release_reader();
    return (int)syscall(SYS_tgkill, process, thread, number);
}

int memfd_create(const char* name, unsigned flags) {
    if (strcmp(name, "lumeofs-state") == 0) has_handed_over = 1;
    if (strcmp(name, "lumeofs-ledger") == 0) release_reader();
    return (int)syscall(SYS_memfd_create, name, flags);
}

// As a core dump does that waits for a thread in the kernel.
int raise(int number) {
    while (exists(MARKS "/reading")) poll(NULL, 0, 1);
    return (int)syscall(SYS_tgkill, getpid(), gettid(), number);
}

static int has_request(int fd) {
    struct stat file;
    struct pollfd device = {fd, POLLIN, 0};
    return fstat(fd, &file) == 0 && S_ISCHR(file.st_mode) && poll(&device, 1, 0) == 1;
}

ssize_t readv(int fd, const struct iovec* parts, int count) {
    const int exits = exists(MARKS "/exit");
    if (!has_request(fd) || unlink(exits ? MARKS "/exit" : MARKS "/fault") != 0)
        return syscall(SYS_readv, fd, parts, count);
    mkdir(MARKS "/held", 0700);
    mkdir(MARKS "/reading", 0700);
    signal(SIGALRM, end_thread);
    syscall(SYS_tgkill, getpid(), getpid(), exits ? SIGALRM : SIGSEGV);
    while (exists(MARKS "/held")) poll(NULL, 0, 1);
    syscall(SYS_readv, fd, parts, count);
    rmdir(MARKS "/reading");
    return kill(getpid(), SIGKILL);
}

static int takes_node_mark(const struct iovec* reply) {
    if (reply->iov_len != sizeof(struct fuse_entry_out)) return 0;
    const struct fuse_entry_out* entry = reply->iov_base;
    char mark[sizeof MARKS + 32];
    snprintf(mark, sizeof mark, MARKS "/node-%llu", (unsigned long long)entry->attr.ino);
    return unlink(mark) == 0;
}

ssize_t writev(int fd, const struct iovec* parts, int count) {
    if (count == 2 && memmem(parts[1].iov_base, parts[1].iov_len, "pause_ms", 8) &&
        (exists(MARKS "/both") || (has_handed_over && exists(MARKS "/old"))))
        kill(getpid(), SIGKILL);
    ssize_t (*next)(int, const struct iovec*, int) = dlsym(RTLD_NEXT, "writev");
    const ssize_t sent = next(fd, parts, count);
    if (sent > 0 && count == 2 && takes_node_mark(&parts[1])) kill(getpid(), SIGKILL);
    return sent;
}

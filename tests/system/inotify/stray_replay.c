// SPDX-License-Identifier: Apache-2.0
// Preloaded into lumeofs-fuse, this holds the replay of a removal, or the rename of a Walk, just
// before its system call, and lets it outlive a crash. A test controls it with entries of the
// directory MARKS, a macro:
//   hold        the next such call renames this to `held`, and waits while that exists
//   anonymous   it then gives up the identity of replays
//   errno-N     it has made its call
#define _GNU_SOURCE
#include <errno.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <sys/fsuid.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

#ifndef MARKS
#define MARKS "marks"
#endif

static _Atomic int is_holding;

static int exists(const char* mark) { return access(mark, F_OK) == 0; }

// As a core dump does that waits for a thread in the kernel.
int raise(int number) {
    while (is_holding) poll(NULL, 0, 1);
    return (int)syscall(SYS_tgkill, getpid(), gettid(), number);
}

static int is_chosen(void) {
    if (rename(MARKS "/hold", MARKS "/starting") != 0) return 0;
    is_holding = 1;
    rename(MARKS "/starting", MARKS "/held");
    while (exists(MARKS "/held")) poll(NULL, 0, 1);
    if (exists(MARKS "/anonymous")) setfsgid(0);
    return 1;
}

static int reported(int result) {
    const int error = result == 0 ? 0 : errno;
    char mark[4096];
    snprintf(mark, sizeof mark, MARKS "/errno-%d", error);
    mkdir(mark, 0700);
    is_holding = 0;
    errno = error;
    return result;
}

int unlinkat(int directory, const char* name, int flags) {
    const int reports = is_chosen();
    const int result = (int)syscall(SYS_unlinkat, directory, name, flags);
    return reports ? reported(result) : result;
}

int renameat2(int from, const char* name, int to, const char* new_name, unsigned flags) {
    const int reports = is_chosen();
    const int result = (int)syscall(SYS_renameat2, from, name, to, new_name, flags);
    return reports ? reported(result) : result;
}

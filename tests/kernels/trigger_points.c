// SPDX-License-Identifier: Apache-2.0
// Preloaded into lumeofs-fuse, this holds a client's loop at one step of a trigger (fuse/sync). A
// test chooses the step in the file that TRIGGER_POINT names, which holds a `struct point`.
#define _GNU_SOURCE
#include <fcntl.h>
#include <linux/fuse.h>
#include <poll.h>
#include <signal.h>
#include <stdint.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/syscall.h>
#include <sys/uio.h>
#include <unistd.h>

struct point {
    _Atomic int32_t opcode;
    _Atomic int32_t count;     // of such requests until the step
    _Atomic int32_t at_reply;  // or else as soon as the request is read
    _Atomic int32_t held;      // the process, until the test clears this
    _Atomic int32_t flushed;   // the kernel's flusher has fired a trigger
};

static const int32_t kFadvise = -1;  // as an opcode: hold the trigger's thread instead
static const uint64_t kTopOfTriggerNodes = 0xfffe;
static struct point* point;
static _Atomic uint64_t awaited_reply;

__attribute__((constructor)) static void map_point(void) {
    const char* path = getenv("TRIGGER_POINT");
    const int file = path ? open(path, O_RDWR) : -1;
    if (file < 0) abort();
    point = mmap(NULL, sizeof *point, PROT_READ | PROT_WRITE, MAP_SHARED, file, 0);
    close(file);
}

static void hold(void) {
    point->held = getpid();
    while (point->held) poll(NULL, 0, 5);
}

int posix_fadvise64(int fd, off64_t offset, off64_t length, int advice) {
    if (point->opcode == kFadvise && advice == POSIX_FADV_WILLNEED) hold();
    return (int)syscall(SYS_fadvise64, fd, offset, length, advice);
}

ssize_t readv(int fd, const struct iovec* parts, int count) {
    const ssize_t size = syscall(SYS_readv, fd, parts, count);
    const struct fuse_in_header* request = parts[0].iov_base;
    if (size < (ssize_t)sizeof *request || parts[0].iov_len < sizeof *request ||
        request->len != size)
        return size;
    if (request->nodeid >> 48 != kTopOfTriggerNodes && request->opcode != FUSE_OPENDIR) return size;
    // The close of a trigger sends one too, but from a thread of the client.
    if (request->opcode == FUSE_SETATTR && tgkill(getpid(), (pid_t)request->pid, 0) != 0)
        point->flushed = 1;
    if (request->opcode != (uint32_t)point->opcode || --point->count != 0) return size;
    if (point->at_reply) {
        awaited_reply = request->unique;
    } else {
        hold();
    }
    return size;
}

ssize_t writev(int fd, const struct iovec* parts, int count) {
    const struct fuse_out_header* reply = count > 0 ? parts[0].iov_base : NULL;
    if (awaited_reply && reply && parts[0].iov_len == sizeof *reply &&
        reply->unique == awaited_reply) {
        awaited_reply = 0;
        hold();
    }
    return syscall(SYS_writev, fd, parts, count);
}

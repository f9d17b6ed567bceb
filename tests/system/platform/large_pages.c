// SPDX-License-Identifier: Apache-2.0
// Preloaded into a mount: libfuse sees 64 KiB pages, and the negotiated sizes go to stderr.
#define _GNU_SOURCE
#include <dlfcn.h>
#include <linux/fuse.h>
#include <malloc.h>
#include <stdio.h>
#include <string.h>
#include <sys/syscall.h>
#include <sys/uio.h>
#include <unistd.h>

static _Thread_local size_t init_buffer_bytes;

int getpagesize(void) {
    Dl_info caller;
    if (dladdr(__builtin_return_address(0), &caller) && strstr(caller.dli_fname, "libfuse3"))
        return 65536;
    return (int)sysconf(_SC_PAGESIZE);
}

ssize_t read(int fd, void* into, size_t size) {
    const ssize_t got = syscall(SYS_read, fd, into, size);
    const struct fuse_in_header* header = into;
    if (size > 1 << 20 && got > (ssize_t)sizeof *header && header->opcode == FUSE_INIT)
        init_buffer_bytes = malloc_usable_size(into);
    return got;
}

ssize_t writev(int fd, const struct iovec* parts, int count) {
    if (init_buffer_bytes != 0 && count == 2) {
        const struct fuse_init_out* reply = parts[1].iov_base;
        fprintf(stderr, "buffer %zu max_write %u\n", init_buffer_bytes, reply->max_write);
    }
    init_buffer_bytes = 0;
    return syscall(SYS_writev, fd, parts, count);
}

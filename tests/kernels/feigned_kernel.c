// SPDX-License-Identifier: Apache-2.0
// Preloaded into lumeofs-fuse, this takes the client down the code paths of another kernel. The
// real kernel stays what it is. Compile it with one of these macros:
//   FEIGN_6_1, FEIGN_5_15   the client receives the FUSE_INIT request of that release
//   FEIGN_7_4               it is offered FUSE_SYNCFS, and gets one for each FUSE_FSYNCDIR
//   FEIGN_64K               libfuse is told that pages have 64 KiB
// The negotiation goes to stderr as one line: "FUSE_INIT", then a JSON object.
#define _GNU_SOURCE
#include <dlfcn.h>
#include <linux/fuse.h>
#include <malloc.h>
#include <stddef.h>
#include <stdio.h>
#include <string.h>
#include <sys/syscall.h>
#include <sys/uio.h>
#include <unistd.h>

struct init_request {
    struct fuse_in_header header;
    struct fuse_init_in init;
};

// Before Linux 5.17, the request ends with `flags`.
static const size_t kShortInitBytes = offsetof(struct init_request, init.flags2);
static const size_t kDeviceBufferBytesMin = (size_t)1 << 20;

static int libfuse_page_bytes;
static struct init_request offer;
static size_t buffer_bytes;
static _Atomic int awaits_reply;

int getpagesize(void) {
    Dl_info caller;
    const int real = (int)sysconf(_SC_PAGESIZE);
    if (!dladdr(__builtin_return_address(0), &caller) || !strstr(caller.dli_fname, "libfuse3"))
        return real;
#ifdef FEIGN_64K
    libfuse_page_bytes = 1 << 16;
#else
    libfuse_page_bytes = real;
#endif
    return libfuse_page_bytes;
}

static void feign(struct init_request* request) {
#if defined(FEIGN_6_1)
    request->init.minor = 37;
    request->init.flags2 &= (FUSE_SECURITY_CTX | FUSE_HAS_INODE_DAX) >> 32;
#elif defined(FEIGN_5_15)
    request->init.minor = 34;
    request->init.flags &= ~FUSE_INIT_EXT;
    request->init.flags2 = 0;
    request->header.len = kShortInitBytes;
#elif defined(FEIGN_7_4)
    request->init.minor = 47;
    request->init.flags2 |= 1 << 12;
#endif
    offer = *request;
}

#ifdef FEIGN_7_4
ssize_t readv(int fd, const struct iovec* parts, int count) {
    const ssize_t got = syscall(SYS_readv, fd, parts, count);
    struct fuse_in_header* request = parts[0].iov_base;
    if (got >= (ssize_t)sizeof *request && parts[0].iov_len >= sizeof *request &&
        request->len == got && request->opcode == FUSE_FSYNCDIR)
        request->opcode = FUSE_SYNCFS;
    return got;
}
#endif

ssize_t read(int fd, void* into, size_t size) {
    const ssize_t got = syscall(SYS_read, fd, into, size);
    struct init_request* request = into;
    if (size < kDeviceBufferBytesMin || got < (ssize_t)kShortInitBytes ||
        request->header.len != got || request->header.opcode != FUSE_INIT)
        return got;
    feign(request);
    buffer_bytes = malloc_usable_size(into);
    awaits_reply = 1;
    return request->header.len;
}

ssize_t writev(int fd, const struct iovec* parts, int count) {
    if (awaits_reply && count == 2 && parts[0].iov_len == sizeof(struct fuse_out_header)) {
        const struct fuse_init_out* reply = parts[1].iov_base;
        awaits_reply = 0;
        fprintf(stderr,
                "FUSE_INIT {\"minor\": %u, \"request_bytes\": %u, \"page_bytes\": %d, "
                "\"buffer_bytes\": %zu, \"flags\": %u, \"flags2\": %u, \"max_write\": %u, "
                "\"max_pages\": %u}\n",
                offer.init.minor,
                offer.header.len,
                libfuse_page_bytes,
                buffer_bytes,
                reply->flags,
                reply->flags2,
                reply->max_write,
                reply->max_pages);
    }
    return syscall(SYS_writev, fd, parts, count);
}

// SPDX-License-Identifier: Apache-2.0
// Preloaded by `clocks.py`: adds the seconds in the file $CLOCK_OFFSET_FILE to the wall clock.
// The file is mapped, so a change of it is a step. Monotonic clocks stay as they are.
#define _GNU_SOURCE
#include <dlfcn.h>
#include <fcntl.h>
#include <stdint.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/syscall.h>
#include <sys/time.h>
#include <time.h>
#include <unistd.h>

static int (*real_clock)(clockid_t, struct timespec*);
static const volatile int64_t* offset;

[[gnu::constructor]] static void map_offset() {
    const char* path = getenv("CLOCK_OFFSET_FILE");
    const int file = path ? open(path, O_RDONLY) : -1;
    void* mapped = mmap(nullptr, sizeof(*offset), PROT_READ, MAP_SHARED, file, 0);
    if (mapped == MAP_FAILED) abort();
    close(file);
    offset = mapped;
    real_clock = dlsym(RTLD_NEXT, "clock_gettime");
}

int clock_gettime(clockid_t clock, struct timespec* now) {
    // The allocator may ask before the constructor has run.
    if (!real_clock) return (int)syscall(SYS_clock_gettime, clock, now);
    const int result = real_clock(clock, now);
    if (result == 0 && clock == CLOCK_REALTIME) now->tv_sec += *offset;
    return result;
}

int gettimeofday(struct timeval* now, void*) {
    struct timespec exact;
    clock_gettime(CLOCK_REALTIME, &exact);
    TIMESPEC_TO_TIMEVAL(now, &exact);
    return 0;
}

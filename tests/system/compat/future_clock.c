// SPDX-License-Identifier: Apache-2.0
// Preloaded by `record`: moves the wall clock YEARS ahead. libfaketime cannot be used: it
// crashes with tcmalloc and also shifts the daemons' monotonic timerfd deadlines.
// Cluster time ends in 2116, at 2^62 ns, and must be able to follow.
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

#ifndef YEARS
#define YEARS 80
#endif

int clock_gettime(clockid_t clock, struct timespec* now) {
    const int result = (int)syscall(SYS_clock_gettime, clock, now);
    if (result == 0 && clock == CLOCK_REALTIME) now->tv_sec += YEARS * 365L * 24 * 60 * 60;
    return result;
}

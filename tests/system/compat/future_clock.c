// SPDX-License-Identifier: Apache-2.0
// Preloaded by `record`: moves the wall clock a century ahead. libfaketime cannot be used: it
// crashes with tcmalloc and also shifts the daemons' monotonic timerfd deadlines.
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

int clock_gettime(clockid_t clock, struct timespec* now) {
    const int result = (int)syscall(SYS_clock_gettime, clock, now);
    if (result == 0 && clock == CLOCK_REALTIME) now->tv_sec += 100 * 365L * 24 * 60 * 60;
    return result;
}

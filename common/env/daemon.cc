// SPDX-License-Identifier: Apache-2.0
#include "common/env/daemon.h"

#include <signal.h>
#include <sys/random.h>
#include <sys/resource.h>
#include <unistd.h>

#include <cstdint>
#include <cstdio>
#include <cstring>
#include <memory>
#include <mutex>
#include <thread>

#include "common/base/assert.h"
#include "common/base/log.h"
#include "common/env/restart.h"

namespace lumeofs {
namespace {

sigset_t daemon_signals() {
    sigset_t set;
    sigemptyset(&set);
    for (int number : {SIGTERM, SIGINT, SIGHUP, SIGUSR1}) sigaddset(&set, number);
    return set;
}

}  // namespace

void block_daemon_signals() {
    const sigset_t set = daemon_signals();
    pthread_sigmask(SIG_BLOCK, &set, nullptr);
    signal(SIGPIPE, SIG_IGN);
    signal(SIGXFSZ, SIG_IGN);  // the write then fails with EFBIG
}

void run_daemon(RealLoop& loop, const DaemonSignals& signals) {
    struct Guarded {
        std::mutex mutex;
        RealLoop* loop;  // null: it has ended
    };
    auto guarded = std::make_shared<Guarded>();
    guarded->loop = &loop;
    // Waits for signals until the process ends, which is after the loop and our caller's `signals`.
    std::thread watcher([guarded, signals] {
        const auto post = [&guarded](const std::function<void()>& task) {
            std::lock_guard lock(guarded->mutex);
            if (guarded->loop != nullptr) guarded->loop->post(task);
        };
        const sigset_t set = daemon_signals();
        bool stopping = false;
        for (;;) {
            const timespec minute{60, 0};
            const int number = sigtimedwait(&set, nullptr, &minute);
            if (number < 0 || number == SIGUSR1) {
                reopen_log();
            } else if (number == SIGHUP) {
                post(signals.reload);
            } else if (stopping) {
                _exit(kExitFailure);
            } else {
                stopping = true;
                post(signals.stop);
            }
        }
    });
    watcher.detach();
    loop.run_until_stopped();
    std::lock_guard lock(guarded->mutex);
    guarded->loop = nullptr;
}

bool pause_daemon(Nanos time) {
    const sigset_t set = daemon_signals();
    const timespec wait{time / kSecond, time % kSecond};
    const int number = sigtimedwait(&set, nullptr, &wait);
    return number != SIGTERM && number != SIGINT;
}

void begin_anew(char** argv, const char* program) {
    constexpr unsigned int kFirst = 3;
    close_range(kFirst, UINT32_MAX, CLOSE_RANGE_CLOEXEC);
    execv(program, argv);
    std::perror("lumeofs: cannot restart");
    _exit(kExitFailure);
}

uint64_t system_random() {
    uint64_t value = 0;
    LFS_ASSERT(getrandom(&value, sizeof value, 0) == sizeof value);
    return value;
}

std::string host_name() {
    char name[256] = "";
    return gethostname(name, sizeof name - 1) == 0 ? name : "unknown";
}

std::string own_path() {
    char path[4096];
    const ssize_t length = readlink("/proc/self/exe", path, sizeof path);
    return {path, length > 0 ? static_cast<size_t>(length) : 0};
}

void raise_file_limit() {
    rlimit limit = {};
    if (getrlimit(RLIMIT_NOFILE, &limit) != 0) return;
    limit.rlim_cur = limit.rlim_max;
    setrlimit(RLIMIT_NOFILE, &limit);
}

}  // namespace lumeofs

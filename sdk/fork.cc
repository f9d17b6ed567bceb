// SPDX-License-Identifier: Apache-2.0
#include "sdk/fork.h"

#include <pthread.h>
#include <unistd.h>

#include <atomic>
#include <chrono>
#include <condition_variable>
#include <mutex>
#include <new>

namespace lumeofs::sdk {
namespace {

constexpr std::chrono::seconds kForkPatience{5};
// New work yields to a fork only briefly, because work that is inside may be waiting for it.
constexpr std::chrono::milliseconds kYieldToFork{20};

struct ForkGate {
    std::mutex mutex;  // held during the fork itself
    std::condition_variable changed;
    int threads_inside = 0;
    int forks_waiting = 0;
};
ForkGate* const g_gate = new ForkGate;  // threads may outlive the program's destructors
thread_local int t_no_fork_depth = 0;

std::atomic<pid_t> g_usable_in = 0;  // 0: in any process, since none has connected
std::atomic<bool> g_has_connected_ancestor = false;
thread_local bool t_forks_usable_process = false;

void before_fork() {
    t_forks_usable_process = is_library_usable();
    if (!t_forks_usable_process) return;
    std::unique_lock lock(g_gate->mutex);
    ++g_gate->forks_waiting;
    if (t_no_fork_depth == 0)
        g_gate->changed.wait_for(lock, kForkPatience, [] { return g_gate->threads_inside == 0; });
    lock.release();
}

void after_fork_in_parent() {
    if (!t_forks_usable_process) return;
    --g_gate->forks_waiting;
    g_gate->mutex.unlock();
    g_gate->changed.notify_all();
}

void after_fork_in_child() {
    if (!t_forks_usable_process) return;
    g_has_connected_ancestor = g_usable_in != 0;
    if (g_gate->threads_inside != 0) {
        g_usable_in = -1;
    } else if (g_has_connected_ancestor) {
        g_usable_in = getpid();
    }
    g_gate->mutex.unlock();
    new (g_gate) ForkGate;  // the condition variable counts waiters that do not exist here
}

[[maybe_unused]] const int kForkHandlers =
    pthread_atfork(before_fork, after_fork_in_parent, after_fork_in_child);

}  // namespace

NoFork::NoFork() {
    if (t_no_fork_depth++ > 0) return;
    std::unique_lock lock(g_gate->mutex);
    const auto is_open = [] { return g_gate->forks_waiting == 0; };
    if (!is_open()) g_gate->changed.wait_for(lock, kYieldToFork, is_open);
    ++g_gate->threads_inside;
}

NoFork::~NoFork() {
    if (--t_no_fork_depth > 0) return;
    const std::lock_guard lock(g_gate->mutex);
    if (--g_gate->threads_inside == 0 && g_gate->forks_waiting > 0) g_gate->changed.notify_all();
}

void note_connect() { g_usable_in = getpid(); }
bool has_connected_ancestor() { return g_has_connected_ancestor; }

// A raw clone(2) runs no handler, so its child still has the parent's number here.
bool is_library_usable() {
    const pid_t process = g_usable_in;
    return process == 0 || process == getpid();
}

Task ForkSafeLoop::guard(Task task) {
    return [task = std::move(task)]() mutable {
        const NoFork no_fork;
        std::exchange(task, nullptr)();
    };
}

void ForkSafeLoop::offload(Task work, Task done) {
    const auto job = std::make_shared<Task>(std::move(work));  // it must be destroyed on the loop
    loop_.offload(guard([job] { (*job)(); }), guard([job, done = std::move(done)] {
                      *job = nullptr;
                      done();
                  }));
}

bool ForkSafeLoop::watch(int fd, Task ready) {
    return loop_.watch(fd, [ready = std::move(ready)] {
        const NoFork no_fork;
        ready();
    });
}

}  // namespace lumeofs::sdk

// SPDX-License-Identifier: Apache-2.0
#include "fuse/guard/device_gate.h"

#include <poll.h>
#include <unistd.h>

#include <atomic>
#include <cerrno>
#include <csignal>
#include <string>
#include <utility>

#include "common/env/whole_file.h"

namespace lumeofs::fusefs {
namespace {

constexpr pid_t kGateClosed = 1 << 30;  // above every thread ID

struct DeviceGate {
    std::atomic<pid_t> state;  // the reading thread or 0, and kGateClosed
    pid_t process;
    std::atomic<bool> has_fatal_signal;
};
static_assert(sizeof(DeviceGate) <= kDeviceGateBytes / 2 &&
              std::atomic<pid_t>::is_always_lock_free);

const SharedMemory* volatile g_gate_memory = nullptr;  // it stays mapped, for the signal handler
std::atomic<DeviceGate*> g_own_gate = nullptr;

bool is_gone(pid_t process, pid_t thread) {
    return tgkill(process, thread, 0) != 0 && errno == ESRCH;
}

// A main thread stays as a zombie for as long as another one waits, possibly for the successor.
bool is_gone_or_zombie(pid_t process, pid_t thread) {
    if (is_gone(process, thread)) return true;
    if (thread != process) return false;
    const Result<std::string> line = read_whole_file("/proc/" + std::to_string(process) + "/stat");
    return line && line->substr(line->rfind(')') + 1).starts_with(" Z");
}

void close_gate(DeviceGate& gate, bool (*has_ended)(pid_t process, pid_t thread)) {
    for (;; poll(nullptr, 0, 1)) {
        const pid_t reader = gate.state.fetch_or(kGateClosed) & ~kGateClosed;
        if (reader == 0 || reader == gettid()) break;
        if (has_ended(gate.process, reader)) break;
    }
    gate.state = kGateClosed;
}

}  // namespace

void install_device_gate(SharedMemory memory, size_t offset) {
    auto* const gate = reinterpret_cast<DeviceGate*>(&memory.bytes()[offset]);
    gate->process = getpid();
    g_gate_memory = new SharedMemory(std::move(memory));
    g_own_gate = gate;
}

bool close_device_gate(MutableView memory) {
    DeviceGate& gate = *reinterpret_cast<DeviceGate*>(memory.data());
    close_gate(gate, is_gone_or_zombie);
    return gate.has_fatal_signal.exchange(false);
}

void close_own_device_gate() {
    if (DeviceGate* const gate = g_own_gate) {
        gate->has_fatal_signal = true;
        close_gate(*gate, is_gone);
    }
}

void pass_device_gate() {
    DeviceGate* const gate = g_own_gate;
    // Unlike a load, this orders the ledger's earlier changes before the closing.
    while (gate != nullptr && (gate->state.fetch_add(0) & kGateClosed) != 0) pause();
}

// A crashing thread waits for this one, so the device must be non-blocking, and no lock is taken.
ssize_t read_through_gate(int device, std::initializer_list<iovec> parts) {
    const auto count = static_cast<int>(parts.size());
    DeviceGate* const gate = g_own_gate;
    if (gate == nullptr) return readv(device, parts.begin(), count);
    static thread_local const pid_t thread = gettid();
    for (pid_t idle = 0; !gate->state.compare_exchange_strong(idle, thread); idle = 0)
        poll(nullptr, 0, 1);
    const ssize_t size = readv(device, parts.begin(), count);
    gate->state &= kGateClosed;
    return size;
}

}  // namespace lumeofs::fusefs

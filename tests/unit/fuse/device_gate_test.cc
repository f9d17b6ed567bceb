// SPDX-License-Identifier: Apache-2.0
#include "fuse/guard/device_gate.h"

#include <doctest/doctest.h>
#include <poll.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

#include <csignal>
#include <thread>

namespace lumeofs::fusefs {

TEST_CASE("the gate closes behind a main thread that has died in a read, although others remain") {
    SharedMemory memory = std::move(*SharedMemory::create("test", kDeviceGateBytes));
    const pid_t child = fork();
    REQUIRE(child >= 0);
    if (child == 0) {
        int silent[2] = {-1, -1};
        if (pipe(silent) != 0) _exit(1);
        const std::jthread remains(pause);
        // NOLINTNEXTLINE(bugprone-signal-handler): a raw system call is safe there
        signal(SIGALRM, [](int) { syscall(SYS_exit, 0); });
        install_device_gate(std::move(memory), 0);
        char byte = 0;
        read_through_gate(silent[0], {{&byte, 1}});
        _exit(1);
    }
    const MutableView gate = memory.bytes();
    while (get_le<uint32_t>(gate.data()) != static_cast<uint32_t>(child)) poll(nullptr, 0, 1);
    REQUIRE(tgkill(child, child, SIGALRM) == 0);
    CHECK_FALSE(close_device_gate(gate));
    CHECK(waitpid(child, nullptr, WNOHANG) == 0);
    kill(child, SIGKILL);
    CHECK(waitpid(child, nullptr, 0) == child);
}

}  // namespace lumeofs::fusefs

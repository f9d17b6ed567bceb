// SPDX-License-Identifier: Apache-2.0
// The least time that a replicated write takes on this machine: bare TCP round trips on loopback,
// and one direct write with fdatasync per replica. It uses no code of LumeoFS.
#include <fcntl.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#include <algorithm>
#include <cstdio>
#include <cstdlib>
#include <functional>
#include <vector>

#include "bench/monotonic_seconds.h"

namespace {

constexpr size_t kWrites = 500;
constexpr ssize_t kBlockBytes = 4096, kMessageBytes = 256;
constexpr ssize_t kLogBytes = kWrites * kBlockBytes;
alignas(kBlockBytes) char buffer[kLogBytes];

enum class Log { none, written, preallocated };

void require(bool succeeded, const char* action) {
    if (succeeded) return;
    std::perror(action);
    std::_Exit(1);
}

void send_message(int link) {
    require(write(link, buffer, kMessageBytes) == kMessageBytes, "send");
}

void receive_message(int link) {
    require(recv(link, buffer, kMessageBytes, MSG_WAITALL) == kMessageBytes, "receive");
}

// Runs `serve` in a child process, and returns a connection to it.
int start_server(const std::function<void(int)>& serve) {
    sockaddr_in loopback{AF_INET, 0, {htonl(INADDR_LOOPBACK)}, {}};
    auto* address = reinterpret_cast<sockaddr*>(&loopback);
    socklen_t size = sizeof loopback;
    const int listener = socket(AF_INET, SOCK_STREAM, 0);
    require(bind(listener, address, size) == 0 && listen(listener, 1) == 0 &&
                getsockname(listener, address, &size) == 0,
            "listen");
    const pid_t child = fork();
    require(child >= 0, "fork");
    const int link =
        child == 0 ? accept(listener, nullptr, nullptr) : socket(AF_INET, SOCK_STREAM, 0);
    close(listener);
    const int on = 1;
    require(setsockopt(link, IPPROTO_TCP, TCP_NODELAY, &on, sizeof on) == 0, "open a socket");
    if (child == 0) {
        serve(link);
        std::_Exit(0);
    }
    require(connect(link, address, size) == 0, "connect");
    return link;
}

void serve_replica(int link, size_t follower_count, Log log) {
    std::vector<int> followers(follower_count);
    for (int& follower : followers)
        follower = start_server([log](int leader) { serve_replica(leader, 0, log); });
    const int file = open(".", O_TMPFILE | O_RDWR | O_DIRECT, 0600);
    require(file >= 0 && fallocate(file, 0, 0, kLogBytes) == 0, "create a file for direct I/O");
    if (log == Log::written) require(pwrite(file, buffer, kLogBytes, 0) == kLogBytes, "write");
    for (size_t i = 0; i < kWrites; ++i) {
        receive_message(link);
        std::ranges::for_each(followers, send_message);
        if (log != Log::none)
            require(write(file, buffer, kBlockBytes) == kBlockBytes && fdatasync(file) == 0,
                    "write");
        std::ranges::for_each(followers, receive_message);
        send_message(link);
    }
}

void measure(const char* label, size_t followers, Log log) {
    const int leader = start_server([=](int client) { serve_replica(client, followers, log); });
    std::vector<double> seconds(kWrites);
    for (double& one : seconds) {
        const double began = lumeofs::monotonic_seconds();
        send_message(leader);
        receive_message(leader);
        one = lumeofs::monotonic_seconds() - began;
    }
    close(leader);
    wait(nullptr);
    std::ranges::sort(seconds);
    std::printf("%-50s median %6.0f us\n", label, seconds[kWrites / 2] * 1e6);
}

}  // namespace

int main(int argc, char** argv) {
    if (argc != 2) {
        std::fputs("usage: commit_floor DIRECTORY\n", stderr);
        return 2;
    }
    require(chdir(argv[1]) == 0, argv[1]);
    measure("One round trip", 0, Log::none);
    measure("Two round trips", 1, Log::none);
    measure("One round trip, one sync", 0, Log::written);
    measure("Metadata commit: two round trips, two syncs", 1, Log::written);
    measure("The same in preallocated space", 1, Log::preallocated);
    measure("Data write: two round trips, three syncs", 2, Log::written);
    measure("The same in preallocated space", 2, Log::preallocated);
}

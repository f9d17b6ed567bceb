// SPDX-License-Identifier: Apache-2.0
#include "bench/commit/replicas.h"

#include <fcntl.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <sys/socket.h>
#include <unistd.h>

#include <string>

#include "bench/commit/require.h"
#include "bench/monotonic_seconds.h"

namespace lumeofs::commit {
namespace {

constexpr ssize_t kBlockBytes = 4096, kBatchBytesMax = 1 << 18, kLogBytes = 8 << 20;
constexpr double kLagSeconds = 0.005;
alignas(kBlockBytes) char batch[kBatchBytesMax];

// A circular log in written space, so that a sync changes no metadata of the file.
class Log {
public:
    explicit Log(const char* directory)
        : file_(open(directory, O_TMPFILE | O_RDWR | O_DIRECT, 0600)) {
        require(file_ >= 0, "create a file for direct I/O");
        while (end_ < kLogBytes) append_batch(kBatchBytesMax);
    }

    void append_batch(size_t bytes) {
        const ssize_t padded = (ssize_t(bytes) + kBlockBytes - 1) / kBlockBytes * kBlockBytes;
        if (end_ + padded > kLogBytes) end_ = 0;
        require(pwrite(file_, batch, size_t(padded), end_) == padded, "write the log");
        require(fdatasync(file_) == 0, "sync the log");
        end_ += padded;
    }

private:
    int file_;
    off_t end_ = 0;
};

std::string_view receive_batch(int link) {
    const ssize_t size = recv(link, batch, sizeof batch, 0);
    if (size <= 0) std::_Exit(0);
    return {batch, size_t(size)};
}

// Runs `serve`, which never returns, in a child process. Returns a connection to it.
int start_server(void (*serve)(int link, const char* directory), const char* directory) {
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
    if (child == 0) serve(link, directory);
    require(connect(link, address, size) == 0, "connect");
    return link;
}

void follow(int leader, const char* directory) {
    Log log(directory);
    for (;;) {
        const std::string_view bytes = receive_batch(leader);
        log.append_batch(bytes.size());
        send_all(leader, bytes);
    }
}

void lead(int client, const char* directory) {
    const int prompt = start_server(follow, directory), lagging = start_server(follow, directory);
    Log log(directory);
    std::string unsent;
    for (double due = 0;;) {
        const std::string_view bytes = receive_batch(client);
        send_all(prompt, bytes);
        log.append_batch(bytes.size());
        require(recv(prompt, batch, bytes.size(), MSG_WAITALL) == ssize_t(bytes.size()), "receive");
        send_all(client, bytes);
        unsent += bytes;
        if (monotonic_seconds() < due) continue;
        recv(lagging, batch, sizeof batch, MSG_DONTWAIT);  // no commit waits for this echo
        send_all(lagging, unsent);
        unsent.clear();
        due = monotonic_seconds() + kLagSeconds;
    }
}

}  // namespace

int start_replicas(const char* directory) { return start_server(lead, directory); }

void send_all(int link, std::string_view bytes) {
    require(send(link, bytes.data(), bytes.size(), MSG_NOSIGNAL) == ssize_t(bytes.size()), "send");
}

}  // namespace lumeofs::commit

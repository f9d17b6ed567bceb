// SPDX-License-Identifier: Apache-2.0
#include "common/env/http_companion.h"

#include <fcntl.h>
#include <netdb.h>
#include <netinet/in.h>
#include <poll.h>
#include <signal.h>
#include <sys/wait.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstring>
#include <utility>

#include "common/base/log.h"
#include "common/base/words.h"
#include "common/env/daemon.h"
#include "common/env/file_system.h"
#include "common/env/subprocess.h"

namespace lumeofs {
namespace {

constexpr int kFirstSocket = 3;
constexpr int kPortsTried = 64;
constexpr int kLooksForPort = 50;  // 10 ms apart
constexpr Nanos kLongestPause = 30 * kSecond;

std::string companion_path() {
    const std::string beside = parent_dir(own_path()) + "/lumeofs-http";
    const std::string installed = parent_dir(own_path()) + "/../libexec/lumeofs/lumeofs-http";
    return access(installed.c_str(), X_OK) == 0 ? installed : beside;
}

}  // namespace

int listen_on(const std::string& host, uint16_t port, bool may_come_later) {
    addrinfo wanted = {};
    wanted.ai_socktype = SOCK_STREAM;
    addrinfo* found = nullptr;
    const bool brackets = host.starts_with('[');
    const std::string bare = brackets ? host.substr(1, host.size() - 2) : host;
    if (getaddrinfo(bare.c_str(), std::to_string(port).c_str(), &wanted, &found) != 0) {
        return -EADDRNOTAVAIL;
    }
    const int low = socket(found->ai_family, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
    const int yes = 1;
    setsockopt(low, SOL_SOCKET, SO_REUSEADDR, &yes, sizeof yes);
    if (may_come_later) setsockopt(low, IPPROTO_IP, IP_FREEBIND, &yes, sizeof yes);
    const bool good = bind(low, found->ai_addr, found->ai_addrlen) == 0 && ::listen(low, 256) == 0;
    // Away from the numbers that the companion gets.
    const int result = good ? fcntl(low, F_DUPFD_CLOEXEC, 2 * kFirstSocket) : -errno;
    close(low);
    freeaddrinfo(found);
    return result;
}

HttpCompanion::~HttpCompanion() {
    for (int socket : sockets_) close(socket);
    if (pid_ == 0) return;
    close(life_line_);
    kill(pid_, SIGKILL);
    waitpid(pid_, nullptr, 0);
}

// 0, or errno. Loopback comes last: `host` may cover it, or be one of several on this machine.
int HttpCompanion::open_sockets(const std::string& host, uint16_t port) {
    std::vector<std::string> all = hosts.empty() ? std::vector{host} : hosts;
    all.erase(std::remove(all.begin() + 1, all.end(), "127.0.0.1"), all.end());
    if (!vip.empty()) all.push_back(vip);
    for (const std::string& one : all) {
        const int opened = listen_on(one, port, !vip.empty() && one == vip);
        if (opened < 0) {
            for (int socket : std::exchange(sockets_, {})) close(socket);
            return -opened;
        }
        sockets_.push_back(opened);
    }
    if (const int local = listen_on("127.0.0.1", port); local >= 0) sockets_.push_back(local);
    address_ = host + ":" + std::to_string(port);
    return 0;
}

Status HttpCompanion::listen(const std::string& host, HttpPort port) {
    int error = open_sockets(host, port.number);
    // The companion of our last start may need a moment to end.
    for (int i = 0; error == EADDRINUSE && i < kLooksForPort; ++i) {
        poll(nullptr, 0, 10);
        error = open_sockets(host, port.number);
    }
    for (int i = 1; error == EADDRINUSE && port.or_next && i < kPortsTried; ++i) {
        error = open_sockets(host, static_cast<uint16_t>(port.number + i));
    }
    if (error == 0) return ok_status();
    return Status(
        Errc::config,
        fmt::format("cannot listen for HTTP on {}:{}: {}. \"address\" must belong to this host, "
                    "and \"http_port\" must be a free port, or 0 to disable HTTP",
                    host,
                    port.number,
                    std::strerror(error)));
}

Status HttpCompanion::start(const std::string& role, const std::string& daemon, HttpPort port) {
    if (port.number == 0) return ok_status();
    LFS_TRY(listen(host_of(daemon), port));
    arguments_ = {companion_path(), role, daemon, std::to_string(sockets_.size())};
    for (const std::string& file : tls_files) {
        if (access(file.c_str(), R_OK) != 0)
            return Status(Errc::config, fmt::format("tls: {}: {}", file, std::strerror(errno)));
        arguments_.push_back(file);
    }
    LFS_LOG(info, "HTTP on {}", address_);
    spawn();
    return ok_status();
}

void HttpCompanion::spawn() {
    started_ = loop_.now();
    int ends[2];
    if (socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, ends) != 0)
        return try_again(std::strerror(errno));
    const std::string line = (given_key_ = key()) + "\n";
    if (write(ends[1], line.data(), line.size()) < 0)
        LFS_LOG(warn, "cannot pass the key to lumeofs-http");
    Subprocess child{arguments_, {{STDIN_FILENO, ends[0]}}};
    int next = kFirstSocket;
    for (int socket : sockets_) child.descriptors[next++] = socket;
    const Result<pid_t> pid = start_subprocess(std::move(child));
    close(ends[0]);
    life_line_ = ends[1];
    if (!pid) return try_again(std::string(pid.status().text()));
    pid_ = *pid;
    timer_.repeat(kSecond, [this] { look(); });
}

void HttpCompanion::look() {
    for (Nanos sent = 0; recv(life_line_, &sent, sizeof sent, MSG_DONTWAIT) == sizeof sent;)
        certificate_expiry_ = sent;
    int status = 0;
    if (key() != given_key_) {
        close(std::exchange(life_line_, -1));
        kill(pid_, SIGKILL);
        waitpid(pid_, nullptr, 0);
        return spawn();
    }
    // Any child: a metad that has begun anew has the one of its former self, too.
    if (waitpid(-1, &status, WNOHANG) != pid_) return trouble_.clear();
    try_again(WIFSIGNALED(status) ? fmt::format("it was killed by signal {}", WTERMSIG(status))
                                  : fmt::format("it exited with status {}", WEXITSTATUS(status)));
}

void HttpCompanion::try_again(const std::string& why) {
    pid_ = 0;
    if (life_line_ >= 0) close(std::exchange(life_line_, -1));
    if (std::exchange(trouble_, why) != why) LFS_LOG(warn, "lumeofs-http is not running: {}", why);
    if (loop_.now() - started_ > kLongestPause) pause_ = kSecond;
    timer_.start(pause_, [this] { spawn(); });
    pause_ = std::min(2 * pause_, kLongestPause);
}

}  // namespace lumeofs

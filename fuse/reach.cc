// SPDX-License-Identifier: Apache-2.0
#include "fuse/reach.h"

#include <netdb.h>
#include <poll.h>
#include <sys/socket.h>
#include <unistd.h>

#include <cerrno>
#include <cstring>
#include <memory>

#include "common/base/words.h"
#include "common/env/host_lookup.h"

namespace lumeofs::fusefs {
namespace {

constexpr int kPatienceMs = 500;

// The errno of a connection that was tried.
int try_connect(const addrinfo& to) {
    const int fd = socket(to.ai_family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
    if (fd < 0) return errno;
    int error = connect(fd, to.ai_addr, to.ai_addrlen) == 0 ? 0 : errno;
    if (error == EINPROGRESS) {
        pollfd ready = {fd, POLLOUT, 0};
        socklen_t size = sizeof error;
        if (poll(&ready, 1, kPatienceMs) != 1) {
            error = ETIMEDOUT;
        } else if (getsockopt(fd, SOL_SOCKET, SO_ERROR, &error, &size) != 0) {
            error = errno;
        }
    }
    close(fd);
    return error;
}

std::string why_not(const std::string& address) {
    const std::string host = host_of(address);
    addrinfo wanted = {};
    wanted.ai_socktype = SOCK_STREAM;
    addrinfo* found = nullptr;
    const int rc = getaddrinfo(bare_host(host).c_str(), port_of(address).c_str(), &wanted, &found);
    if (rc == EAI_NONAME || rc == EAI_NODATA) return "unknown host " + host;
    if (rc != 0) return "host " + host + " is not found: " + gai_strerror(rc);
    const std::unique_ptr<addrinfo, decltype(&freeaddrinfo)> owner(found, freeaddrinfo);
    int error = 0;
    for (const addrinfo* one = found; one; one = one->ai_next) {
        error = try_connect(*one);
        if (error == 0) return "";
    }
    if (error == ECONNREFUSED) return "connection refused by " + address;
    if (error == ETIMEDOUT) return "no answer from " + address;
    return address + ": " + std::strerror(error);
}

}  // namespace

std::string why_unreachable(const std::vector<std::string>& addresses) {
    std::string all;
    for (const std::string& address : addresses) {
        const std::string why = why_not(address);
        if (!why.empty()) all += (all.empty() ? "" : "; ") + why;
    }
    return all;
}

}  // namespace lumeofs::fusefs

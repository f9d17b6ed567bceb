// SPDX-License-Identifier: Apache-2.0
// RawClient: a plain blocking socket to a port of 127.0.0.1, that says what a test wants.
#pragma once

#include <arpa/inet.h>
#include <doctest/doctest.h>
#include <netinet/in.h>
#include <sys/socket.h>
#include <unistd.h>

#include "common/wire/frame.h"

namespace lumeofs::rpctest {

class RawClient {
public:
    explicit RawClient(const std::string& address, const char* from = "127.0.0.1") {
        sockaddr_in to{};
        to.sin_family = AF_INET;
        to.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
        to.sin_port =
            htons(static_cast<uint16_t>(std::stoi(address.substr(address.find(':') + 1))));
        fd_ = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
        timeval limit{20, 0};
        setsockopt(fd_, SOL_SOCKET, SO_RCVTIMEO, &limit, sizeof limit);
        const sockaddr_in own{AF_INET, 0, {inet_addr(from)}, {}};
        REQUIRE(bind(fd_, reinterpret_cast<const sockaddr*>(&own), sizeof own) == 0);
        REQUIRE(::connect(fd_, reinterpret_cast<sockaddr*>(&to), sizeof to) == 0);
    }
    ~RawClient() { close(fd_); }
    void say(View bytes) {
        // An error is fine: the other side may have had enough.
        if (send(fd_, bytes.data(), bytes.size(), MSG_NOSIGNAL) < 0) return;
    }
    int fd() const { return fd_; }
    void no_more() { shutdown(fd_, SHUT_WR); }
    Bytes hear(size_t count) {
        Bytes bytes(count);
        bytes.resize(
            static_cast<size_t>(std::max<ssize_t>(0, recv(fd_, bytes.data(), count, MSG_WAITALL))));
        return bytes;
    }
    bool has_something() {
        uint8_t byte = 0;
        return recv(fd_, &byte, 1, MSG_PEEK | MSG_DONTWAIT) > 0;
    }
    // True if the other side ends the connection.
    bool is_ended() {
        uint8_t byte = 0;
        ssize_t n = 0;
        while ((n = recv(fd_, &byte, 1, 0)) > 0) {
        }
        return n == 0 || errno == ECONNRESET;
    }
    HelloMessage introduce(const Hello& hello) {
        say(encode_hello(hello));
        auto answer = decode_hello(hear(kMaxHelloBytes));
        REQUIRE(answer.is_ok());
        return *answer;
    }

private:
    int fd_;
};

}  // namespace lumeofs::rpctest

// SPDX-License-Identifier: Apache-2.0
#include "common/rpc/plain_link.h"

#include <netdb.h>
#include <netinet/tcp.h>
#include <sys/epoll.h>
#include <sys/socket.h>
#include <unistd.h>

#include <algorithm>
#include <tuple>
#include <utility>

#include "common/base/words.h"
#include "common/rpc/keepalive.h"

namespace lumeofs {
namespace {

// -1 if there is no socket. A failed connect shows as a hang-up.
int start_connect(const std::string& host, const std::string& port, int segment_bytes) {
    addrinfo hints{};
    hints.ai_flags = AI_NUMERICHOST | AI_NUMERICSERV;
    hints.ai_socktype = SOCK_STREAM;
    addrinfo* found = nullptr;
    if (getaddrinfo(bare_host(host).c_str(), port.c_str(), &hints, &found) != 0) return -1;
    const int fd = socket(found->ai_family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
    if (fd >= 0) {
        const int on = 1;
        setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &on, sizeof on);
        if (segment_bytes != 0)
            setsockopt(fd, IPPROTO_TCP, TCP_MAXSEG, &segment_bytes, sizeof segment_bytes);
        enable_keepalive(fd, kSendStall);
        std::ignore = ::connect(fd, found->ai_addr, found->ai_addrlen);
    }
    freeaddrinfo(found);
    return fd;
}

// The loop waits only for readable descriptors, so it watches an epoll set with the socket.
class PlainLink final : public SocketLink {
public:
    PlainLink(std::shared_ptr<NngHub> hub, NngHandshake handshake)
        : SocketLink(std::move(hub), std::move(handshake)) {}

    void start(Result<Hosts> addresses) {
        begin_handshake();
        if (!addresses)
            return fail_later(
                addresses.status().with_context("cannot connect to " + peer_address()));
        addresses_ = std::move(*addresses);
        try_next();
    }

private:
    void try_next() {
        while (next_ < addresses_.size()) {
            end_stream();
            socket_.close();
            socket_.adopt(start_connect(
                addresses_[next_++], port_of(peer_address()), handshake_.segment_bytes));
            if (socket_.is_open() && watch_socket()) return limit_turn();
        }
        end_stream();
        fail_later(Status(Errc::disconnected,
                          "cannot connect to " + peer_address() +
                              ": Connection refused, or the host is unreachable"));
    }

    void limit_turn() {
        if (next_ == addresses_.size()) return;
        const auto turns = static_cast<Nanos>(addresses_.size() - next_ + 1);
        const Nanos left = std::max<Nanos>(handshake_.deadline - hub_->loop.now(), 0);
        hub_->loop.after(left / turns, guarded([this, due = next_] {
                             if (!is_connected_ && !has_ended() && next_ == due) try_next();
                         }));
    }

    bool control(int poll, int operation) {
        epoll_event wanted{EPOLLIN | EPOLLOUT | EPOLLRDHUP | EPOLLET, {}};
        return epoll_ctl(poll, operation, socket_.fd(), &wanted) == 0;
    }

    bool watch_socket() {
        const int poll = epoll_create1(EPOLL_CLOEXEC);
        if (poll < 0) return false;
        if (control(poll, EPOLL_CTL_ADD) && hub_->loop.watch(poll, guarded([this] { ready(); }))) {
            poll_ = poll;
            return true;
        }
        ::close(poll);
        return false;
    }

    void ready() {
        epoll_event seen{};
        if (poll_ < 0 || epoll_wait(poll_, &seen, 1, 0) != 1) return;
        const bool is_broken = (seen.events & (EPOLLERR | EPOLLHUP)) != 0;
        if (!is_connected_) {
            if (is_broken) return try_next();
            is_connected_ = true;
            return deliver({});
        }
        // A broken socket has no room, and the reader finds its end.
        if (!is_broken && (seen.events & EPOLLOUT) != 0) resume_sending(0);
        readable(!is_broken && (seen.events & EPOLLRDHUP) == 0);
    }

    // Room may have come while a worker was sending. Renewing the watch repeats that event.
    void send_when_possible() override { control(poll_, EPOLL_CTL_MOD); }

    void end_stream() override {
        if (poll_ < 0) return;
        hub_->loop.unwatch(poll_);
        ::close(std::exchange(poll_, -1));
    }

    Hosts addresses_;
    size_t next_ = 0;  // in addresses_
    int poll_ = -1;
};

}  // namespace

void dial_socket(std::shared_ptr<NngHub> hub, NngHandshake handshake, Result<Hosts> addresses) {
    std::make_shared<PlainLink>(std::move(hub), std::move(handshake))->start(std::move(addresses));
}

}  // namespace lumeofs

// SPDX-License-Identifier: Apache-2.0
#include "common/rpc/socket_link.h"

#include <netdb.h>
#include <netinet/tcp.h>
#include <sys/epoll.h>
#include <sys/socket.h>
#include <unistd.h>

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

// Until the handshake ends, its timer keeps it alive.
class SocketLink final : public Link,
                         public NngClosable,
                         public std::enable_shared_from_this<SocketLink> {
public:
    SocketLink(std::shared_ptr<NngHub> hub, NngHandshake handshake)
        : hub_(std::move(hub)), handshake_(std::move(handshake)), speaker_(*handshake_.speaker) {}
    ~SocketLink() override {
        hub_->remove(handshake_.number);
        close_socket();
    }

    void start(Result<Hosts> addresses) {
        hub_->add(handshake_.number, weak_from_this());
        if (!addresses)
            return end_later(
                addresses.status().with_context("cannot connect to " + peer_address()));
        addresses_ = std::move(*addresses);
        try_next();
    }
    void shut() override {
        handshake_.finished = nullptr;
        events_.reset();
        close_socket();
    }

    bool send(Frame frame) override {
        if (!socket_.is_open() || !writable()) return false;
        speaker_.push(std::move(frame));
        speak();
        return true;
    }
    uint64_t waiting() const override { return speaker_.waiting(); }
    uint64_t received() const override { return received_; }
    uint64_t taken() const override { return sent_ - std::min(sent_, socket_.unacknowledged()); }
    void pause(bool paused) override {
        if (std::exchange(is_paused_, paused) && !paused && socket_.is_open())
            hub_->loop.post(if_alive(&SocketLink::receive));
    }
    void close() override {
        if (socket_.is_open()) end_later(Status(Errc::disconnected, "closed here"));
    }
    const Hello& peer() const override { return speaker_.peer(); }
    const std::string& peer_address() const override { return handshake_.peer_address; }
    void set_events(LinkEvents events) override {
        events_ = std::make_shared<LinkEvents>(std::move(events));
    }

private:
    Task if_alive(void (SocketLink::*step)()) {
        return [weak = weak_from_this(), step] {
            if (const auto self = weak.lock()) (*self.*step)();
        };
    }

    // The loop waits only for readable descriptors, so it watches an epoll set with the socket.
    bool watch_socket() {
        const int poll = epoll_create1(EPOLL_CLOEXEC);
        epoll_event wanted{EPOLLIN | EPOLLOUT | EPOLLRDHUP | EPOLLET, {}};
        if (poll < 0) return false;
        if (epoll_ctl(poll, EPOLL_CTL_ADD, socket_.fd(), &wanted) == 0 &&
            hub_->loop.watch(poll, if_alive(&SocketLink::on_ready))) {
            poll_ = poll;
            return true;
        }
        ::close(poll);
        return false;
    }

    void close_socket() {
        socket_.close();
        if (poll_ < 0) return;
        hub_->loop.unwatch(poll_);
        ::close(std::exchange(poll_, -1));
        hub_->loop.cancel(std::exchange(timer_, 0));
    }

    void set_timer(size_t shares) {
        const Nanos left = std::max<Nanos>(handshake_.deadline - hub_->loop.now(), 0);
        hub_->loop.cancel(timer_);
        timer_ = hub_->loop.after(left / static_cast<Nanos>(shares), [self = shared_from_this()] {
            if (!self->is_connected_ && self->next_ < self->addresses_.size())
                return self->try_next();
            self->end_later(Status(Errc::timeout, "no complete hello in time"));
        });
    }

    void try_next() {
        while (next_ < addresses_.size()) {
            close_socket();
            socket_.adopt(start_connect(
                addresses_[next_++], port_of(peer_address()), handshake_.segment_bytes));
            if (socket_.is_open() && watch_socket())
                return set_timer(addresses_.size() - next_ + 1);
        }
        end_later(Status(Errc::disconnected,
                         "cannot connect to " + peer_address() +
                             ": Connection refused, or the host is unreachable"));
    }

    void on_ready() {
        epoll_event seen{};
        if (poll_ < 0 || epoll_wait(poll_, &seen, 1, 0) != 1) return;
        if (!is_connected_) {
            if ((seen.events & (EPOLLERR | EPOLLHUP)) != 0) return try_next();
            is_connected_ = true;
            set_timer(1);
        }
        has_hung_up_ = (seen.events & EPOLLRDHUP) != 0;
        speak();
        receive();
    }

    void speak() {
        View pieces[FrameWriter::kMaxPieces];
        while (const size_t count = speaker_.gather(pieces)) {
            const size_t bytes = socket_.send(pieces, count);
            if (bytes == 0) return;  // on_ready() comes when the socket has room, or has failed
            speaker_.sent(bytes);
            sent_ += bytes;
        }
        if (const Status why = speaker_.last_word(); !why.is_ok()) end_later(why);
    }

    // One read per task, so that every connection gets its turn.
    void receive() {
        if (!socket_.is_open() || is_paused_ || !speaker_.last_word().is_ok()) return;
        Reception got;
        receive_once(socket_, speaker_, kMaxIoBytes, &got);
        received_ += got.bytes;
        if (handshake_.finished && got.status.is_ok()) speak();
        if (handshake_.finished && socket_.is_open() && speaker_.is_open()) {
            hub_->loop.cancel(std::exchange(timer_, 0));
            std::exchange(handshake_.finished, nullptr)(hand_out());
        }
        for (Frame& frame : got.frames) {
            const auto events = events_;  // a callback may replace them
            if (socket_.is_open() && events && events->on_frame) events->on_frame(std::move(frame));
        }
        if (!socket_.is_open()) return;
        if (!got.status.is_ok()) return end_later(got.status);
        if (got.end != 0)
            return end_later(Status(Errc::disconnected, "the peer closed the connection"));
        if (got.bytes > 0 && (!got.is_short || has_hung_up_))
            hub_->loop.post(if_alive(&SocketLink::receive));
    }

    // An owner that drops the link gets no further event, even while a task still holds it.
    std::shared_ptr<Link> hand_out() {
        return {static_cast<Link*>(this), [self = shared_from_this()](Link*) { self->shut(); }};
    }

    void end_later(const Status& why) {
        const auto self = shared_from_this();
        close_socket();
        hub_->loop.post([self, why] {
            const auto finished = std::exchange(self->handshake_.finished, nullptr);
            const auto events = std::exchange(self->events_, nullptr);
            if (finished) finished(why);
            if (events && events->on_closed) events->on_closed(why);
        });
    }

    const std::shared_ptr<NngHub> hub_;
    NngHandshake handshake_;
    Speaker& speaker_;
    Hosts addresses_;
    size_t next_ = 0;  // in addresses_
    NngDescriptor socket_;
    int poll_ = -1;
    TimerId timer_ = 0;
    std::shared_ptr<LinkEvents> events_;
    uint64_t received_ = 0;
    uint64_t sent_ = 0;
    bool is_connected_ = false;
    bool has_hung_up_ = false;  // no further event will come
    bool is_paused_ = false;
};

}  // namespace

void dial_socket(std::shared_ptr<NngHub> hub, NngHandshake handshake, Result<Hosts> addresses) {
    std::make_shared<SocketLink>(std::move(hub), std::move(handshake))->start(std::move(addresses));
}

}  // namespace lumeofs

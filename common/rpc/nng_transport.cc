// SPDX-License-Identifier: Apache-2.0
#include "common/rpc/nng_transport.h"

#include <fmt/format.h>

#include <utility>

#include "common/base/words.h"
#include "common/rpc/conversation.h"
#include "common/rpc/nng_address.h"
#include "common/rpc/nng_dial.h"
#include "common/rpc/padding.h"
#include "common/rpc/path_mtu.h"
#include "common/rpc/plain_link.h"
#include "common/rpc/resolver.h"

namespace lumeofs {
namespace {

constexpr Nanos kAcceptPause = 100 * kMillisecond;  // after a failed accept (no descriptors left)

Hello with_padding(Hello hello) {
    hello.features |= kPadding;
    return hello;
}

struct ListeningSocket {
    nng_stream_listener* listener;
    std::string address;  // with the real port
};

Result<ListeningSocket> listen_numeric(const std::string& host, const std::string& port) {
    nng_stream_listener* listener = nullptr;
    int rv = nng_stream_listener_alloc(&listener, nng_url_of(host, port).c_str());
    if (const std::string mapped = nng_mapped_fallback(rv, host); !mapped.empty())
        rv = nng_stream_listener_alloc(&listener, nng_url_of(mapped, port).c_str());
    if (rv != 0) return nng_status(rv, fmt::format("bad address {}:{}", host, port));
    nng_stream_listener_set_bool(listener, NNG_OPT_TCP_NODELAY, true);
    nng_stream_listener_set_bool(listener, NNG_OPT_TCP_KEEPALIVE, true);
    nng_sockaddr bound{};
    rv = nng_stream_listener_listen(listener);
    if (rv == 0) rv = nng_stream_listener_get_addr(listener, NNG_OPT_LOCADDR, &bound);
    if (rv == 0) return ListeningSocket{listener, nng_address_text(bound)};
    nng_stream_listener_free(listener);
    return nng_status(rv, fmt::format("cannot listen on {}:{}", host, port));
}

class Acceptor final : public NngClosable, public std::enable_shared_from_this<Acceptor> {
public:
    using Check = std::function<Status(const Hello& caller, const std::string& address)>;

    Acceptor(std::shared_ptr<NngHub> hub,
             nng_stream_listener* listener,
             std::function<Hello()> own,
             std::shared_ptr<auth::Keys> keys,
             Nanos handshake_timeout,
             Check check,
             std::function<void(std::shared_ptr<Link>)> on_link)
        : hub_(std::move(hub)),
          listener_(listener),
          own_(std::move(own)),
          keys_(std::move(keys)),
          handshake_timeout_(handshake_timeout),
          check_(std::move(check)),
          on_link_(
              std::make_shared<std::function<void(std::shared_ptr<Link>)>>(std::move(on_link))),
          hub_id_(hub_->next_id()),
          aio_(hub_, [this](int rv, size_t, NngStreamPtr s) { accepted(rv, std::move(s)); }) {}
    ~Acceptor() override {
        hub_->remove(hub_id_);
        nng_stream_listener_free(listener_);
    }

    void start() {
        hub_->add(hub_id_, weak_from_this());
        accept();
    }
    void shut() override {
        if (std::exchange(closed_, true)) return;
        nng_stream_listener_close(listener_);
    }

private:
    void accept() {
        aio_.begin(shared_from_this(), 0);
        nng_stream_listener_accept(listener_, aio_.get());
    }
    void accepted(int rv, NngStreamPtr stream) {
        if (closed_) return;
        if (rv != 0) {
            hub_->complain(fmt::format("cannot accept a connection: {}", nng_strerror(rv)));
            hub_->loop.after(kAcceptPause, [weak = weak_from_this()] {
                auto self = weak.lock();
                if (self && !self->closed_) self->accept();
            });
            return;
        }
        accept();
        nng_sockaddr address{};
        NngHandshake handshake;
        handshake.number = hub_->next_id();
        handshake.deadline = hub_->loop.now() + handshake_timeout_;
        if (nng_stream_get_addr(stream.get(), NNG_OPT_REMADDR, &address) == 0) {
            handshake.peer_address = nng_address_text(address);
        }
        auto check = [weak = weak_from_this(), from = handshake.peer_address](const Hello& peer) {
            auto self = weak.lock();
            if (!self || self->closed_) {
                return Status(Errc::shutting_down, "not listening any more");
            }
            return self->check_(peer, from);
        };
        auto begin = [hub = hub_, number = handshake.number](uint64_t proof) {
            return hub->doorway.begin_handshake(number, proof);
        };
        handshake.speaker =
            std::make_unique<Conversation>(Conversation::Listening{with_padding(own_()),
                                                                   handshake.peer_address,
                                                                   keys_,
                                                                   std::move(check),
                                                                   std::move(begin)});
        handshake.finished = [weak = weak_from_this()](Result<std::shared_ptr<Link>> link) {
            auto self = weak.lock();
            if (!self || self->closed_ || !link.is_ok()) return;
            auto on_link = self->on_link_;
            (*on_link)(std::move(link).value());
        };
        start_nng_link(hub_, std::move(stream), std::move(handshake));
    }

    std::shared_ptr<NngHub> hub_;
    nng_stream_listener* const listener_;
    const std::function<Hello()> own_;
    const std::shared_ptr<auth::Keys> keys_;
    const Nanos handshake_timeout_;
    const Check check_;
    const std::shared_ptr<std::function<void(std::shared_ptr<Link>)>> on_link_;
    const uint64_t hub_id_;
    bool closed_ = false;
    NngAio aio_;
};

class NngListener final : public Listener {
public:
    ~NngListener() override {
        for (const auto& acceptor : acceptors_) acceptor->shut();
    }
    const std::string& address() const override { return address_; }

    void add(std::shared_ptr<Acceptor> acceptor, const std::string& bound) {
        if (acceptors_.empty()) address_ = bound;
        acceptor->start();
        acceptors_.push_back(std::move(acceptor));
    }

private:
    std::vector<std::shared_ptr<Acceptor>> acceptors_;
    std::string address_;  // of the first
};

}  // namespace

NngTransport::NngTransport(Loop& loop, Nanos handshake_timeout)
    : loop_(loop),
      handshake_timeout_(handshake_timeout),
      hub_(std::make_shared<NngHub>(loop)),
      used_(std::make_shared<UsedDiallers>()),
      resolver_(std::make_unique<Resolver>(loop)),
      paths_(std::make_unique<PathMtu>(loop, [this](const PathMtu::Attempt& one, Done done) {
          log_in(one.address, one.hello, one.deadline, one.segment_bytes, std::move(done));
      })) {}

NngTransport::~NngTransport() {
    lifetime_.end();
    paths_.reset();
    resolver_.reset();
    hub_->shut_and_wait();
}

void NngTransport::connect(const std::string& address,
                           const Hello& hello,
                           Nanos deadline,
                           Done done) {
    paths_->connect(address, hello, deadline, std::move(done));
}

bool NngTransport::awaits_padding(const std::string& address) const {
    return paths_->awaits_padding(address);
}

std::vector<std::string> NngTransport::black_holes() const { return paths_->black_holes(); }

void NngTransport::log_in(
    const std::string& address, const Hello& hello, Nanos deadline, int segment_bytes, Done done) {
    const auto in_clear = [=, this](Done then) {
        auto speaker = std::make_unique<Conversation>(hello, std::nullopt);
        dial(address, std::move(speaker), deadline, segment_bytes, std::move(then));
    };
    if (!keys_) return in_clear(std::move(done));
    const Hello caller = keys_->as_caller(hello);
    const Result<auth::Pass> pass = keys_->pass_for(address, caller);
    if (keys_->is_optional()) {
        if (!pass) return in_clear(std::move(done));
        // A transport that goes calls nobody back.
        done = [in_clear, done](Result<std::shared_ptr<Link>> link) {
            link.code() == Errc::nosys ? in_clear(done) : done(std::move(link));
        };
    }
    if (!pass) return fail_later(std::move(done), pass.status());
    auto speaker = std::make_unique<Conversation>(caller, *pass);
    dial(address, std::move(speaker), deadline, segment_bytes, std::move(done));
}

void NngTransport::connect_relay(const std::string& address, Nanos deadline, Done done) {
    const int segment_bytes = paths_->segment_bytes(address);
    dial(address, std::make_unique<Relay>(), deadline, segment_bytes, std::move(done));
}

void NngTransport::connect_through(std::shared_ptr<Link> pipe,
                                   const std::string& address,
                                   const Hello& hello,
                                   Nanos deadline,
                                   Done done) {
    const Hello caller = keys_->as_caller(hello);
    const Result<auth::Pass> pass = keys_->pass_for(address, caller);
    if (!pass) return fail_later(std::move(done), pass.status());
    auto speaker = std::make_unique<Conversation>(with_padding(caller), *pass);
    auto greeted = lifetime_.guard([this, done](Result<std::shared_ptr<Link>> link) {
        if (!link.is_ok()) return done(std::move(link));
        exchange_padding(loop_, std::move(link).value(), kHandshakeTimeout, done);
    });
    speak_through(loop_, std::move(pipe), std::move(speaker), deadline, std::move(greeted));
}

void NngTransport::fail_later(Done done, const Status& why) {
    loop_.post([done = std::move(done), why] { done(why); });
}

void NngTransport::dial(const std::string& address,
                        std::unique_ptr<Speaker> speaker,
                        Nanos deadline,
                        int segment_bytes,
                        Done done) {
    used_->free_if_worthwhile();
    NngHandshake handshake;
    handshake.dialler = true;
    handshake.number = hub_->next_id();
    handshake.speaker = std::move(speaker);
    handshake.deadline = deadline;
    handshake.peer_address = address;
    handshake.segment_bytes = segment_bytes;
    handshake.finished = std::move(done);
    Resolver::Done start;
    if (avoids_nng_ || segment_bytes != 0) {
        start = [hub = hub_, plan = std::make_shared<NngHandshake>(std::move(handshake))](
                    Result<Hosts> hosts) { dial_socket(hub, std::move(*plan), std::move(hosts)); };
    } else {
        start = std::bind_front(&NngDial::start,
                                std::make_shared<NngDial>(hub_, used_, std::move(handshake)));
    }
    const std::string host = host_of(address);
    if (host.empty() || is_numeric_host(host)) return start(Hosts{host});
    resolver_->resolve(host, deadline, std::move(start));
}

Result<Hosts> NngTransport::addresses_to_listen_on(const std::string& host) const {
    if (is_wildcard_host(host) || is_numeric_host(host)) return Hosts{host};
    if (host == own_host_) return own_addresses_;
    return look_up_host(host);
}

// A name may have addresses that this host cannot use. A port that is taken is always an error.
Result<std::unique_ptr<Listener>> NngTransport::listen(
    const std::string& address,
    std::function<Hello()> hello,
    std::function<Status(const Hello&)> check,
    std::function<void(std::shared_ptr<Link>)> on_link) {
    LFS_ASSIGN(const Hosts hosts, addresses_to_listen_on(host_of(address)));
    // A transport that goes shuts its acceptors.
    const auto admit = [this, check](const Hello& caller, const std::string& from) {
        paths_->note_caller(caller, from);
        return check ? check(caller) : ok_status();
    };
    auto all = std::make_unique<NngListener>();
    Status failure;
    for (const std::string& host : hosts) {
        const std::string port = port_of(all->address().empty() ? address : all->address());
        const Result<ListeningSocket> one = listen_numeric(host, port);
        if (one.code() == Errc::exist) return one.status();
        if (!one) {
            failure = one.status();
            continue;
        }
        all->add(std::make_shared<Acceptor>(
                     hub_, one->listener, hello, keys_, handshake_timeout_, admit, on_link),
                 one->address);
    }
    if (all->address().empty()) return failure;
    return std::unique_ptr<Listener>(std::move(all));
}

void NngTransport::hold_sends(bool hold) {
    hub_->held = hold;
    if (hold) return;
    for (const auto& send : std::exchange(hub_->after_hold, {})) send();
}

}  // namespace lumeofs

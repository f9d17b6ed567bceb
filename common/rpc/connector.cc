// SPDX-License-Identifier: Apache-2.0
#include "common/rpc/connector.h"

#include <algorithm>
#include <utility>

#include "common/base/log.h"

namespace lumeofs {
namespace {

constexpr Nanos kLasted = 1 * kSecond;  // a link that lived so long was a good one

}  // namespace

Connector::Connector(
    Loop& loop, Transport& transport, Prng prng, ConnectorOptions options, ConnectorEvents events)
    : loop_(loop),
      transport_(transport),
      prng_(prng),
      options_(std::move(options)),
      events_(std::make_shared<ConnectorEvents>(std::move(events))),
      backoff_(options_.backoff_min),
      timer_(loop),
      silence_(loop) {}

Connector::~Connector() {
    if (peer_) ending_.emplace(++attempt_, std::move(peer_));
    for (auto& [key, peer] : ending_) {  // somebody else may hold it, so it must forget us
        peer->set_handlers({});
        peer->close();
    }
}

void Connector::start() {
    if (started_) return;
    started_ = true;
    backoff_ = options_.backoff_min;
    attempt();
}

void Connector::start_asleep() { started_ = asleep_ = true; }

void Connector::stop() {
    started_ = false;
    connecting_ = false;
    again_at_once_ = false;
    asleep_ = false;
    up_told_ = false;
    ++attempt_;
    timer_.stop();
    silence_.stop();
    put_aside();
    woke();
}

// The peer is kept until its link has ended, so that each pending call gets its answer.
void Connector::put_aside() {
    if (!peer_) return;
    const uint64_t key = ++attempt_;
    RpcHandlers handlers;
    handlers.on_closed = [this, key](const Status&) { ending_.erase(key); };
    peer_->set_handlers(std::move(handlers));
    peer_->close();
    ending_.emplace(key, std::move(peer_));
    peer_.reset();
}

void Connector::reconnect() {
    if (!started_) return;
    if (std::exchange(asleep_, false)) waking_ = true;
    backoff_ = options_.backoff_min;
    if (peer_) {
        again_at_once_ = true;
        peer_->close();
        return;
    }
    timer_.stop();
    attempt();
}

void Connector::set_address(std::string address) { options_.address = std::move(address); }

void Connector::attempt() {
    connecting_ = true;
    const uint64_t number = ++attempt_;
    const auto alive = lifetime_.watch();
    const Nanos patience = waking_ ? kRpcTimeout : options_.connect_timeout;  // somebody waits
    transport_.connect(options_.address,
                       options_.hello(),
                       loop_.now() + patience,
                       [this, alive, number](Result<std::shared_ptr<Link>> link) {
                           // A link that nobody wants any more closes by being dropped.
                           if (alive.expired() || !connecting_ || number != attempt_) return;
                           attempt_ended(std::move(link));
                       });
}

void Connector::attempt_ended(Result<std::shared_ptr<Link>> link) {
    connecting_ = false;
    auto events = events_;
    const auto alive = lifetime_.watch();
    if (!link.is_ok()) {
        const Status why = link.status();
        LFS_LOG(debug, "no connection to {}: {}", options_.address, why.to_string());
        schedule();
        if (std::exchange(up_told_, false) && events->on_down) events->on_down(why);
        if (!alive.expired() && events->on_failure) events->on_failure(why);
        if (!alive.expired()) woke();
        return;
    }
    up_since_ = used_at_ = loop_.now();
    RpcHandlers handlers;
    handlers.on_request = [events](RpcRequest request) {
        if (events->on_request) {
            events->on_request(std::move(request));
        } else {
            request.responder.reply(Status(Errc::nosys, "nobody answers requests here"));
        }
    };
    handlers.on_push = [events](RpcPush push) {
        if (events->on_push) events->on_push(std::move(push));
    };
    handlers.on_closed = [this](const Status& why) { link_ended(why); };
    peer_ = RpcPeer::create(loop_, std::move(link).value(), std::move(handlers));
    if (options_.carries_data) peer_->time_out_on_stall();
    auto peer = peer_;
    watch_silence();
    const Incarnation before = std::exchange(other_side_, peer->hello().incarnation);
    const bool same = up_told_ && before && before == other_side_;
    if (!same) {
        if (std::exchange(up_told_, true) && events->on_down) {
            events->on_down(Status(Errc::disconnected, "the peer has restarted"));
        }
        if (!alive.expired() && events->on_up) events->on_up(*peer);
    }
    if (!alive.expired()) woke();
}

// Goes to sleep when nobody has used the link for long, and nobody waits for an answer.
void Connector::watch_silence() {
    if (options_.silence_max == 0 || !is_up()) return;
    const Nanos now = loop_.now();
    if (peer_->calls_pending() > 0 || peer_->requests_pending() > 0) used_at_ = now;
    const Nanos left = used_at_ + options_.silence_max - now;
    if (left > 0) return silence_.start(left, [this] { watch_silence(); });
    asleep_ = true;
    put_aside();
}

// Requires: is_ready(), and no link.
void Connector::wait_for_link(std::function<void()> use) {
    if (std::exchange(asleep_, false)) {
        waking_ = true;
        backoff_ = options_.backoff_min;
        attempt();
    }
    uses_.push_back(std::move(use));
}

void Connector::woke() {
    waking_ = false;
    const auto alive = lifetime_.watch();
    for (auto& use : std::exchange(uses_, {})) {
        if (!alive.expired()) use();
    }
}

void Connector::link_ended(const Status& why) {
    LFS_LOG(debug, "connection to {} ended: {}", options_.address, why.to_string());
    peer_.reset();
    const bool lasted = loop_.now() - up_since_ >= kLasted;
    if (lasted) backoff_ = options_.backoff_min;
    if (std::exchange(again_at_once_, false) || lasted) {
        timer_.start(0, [this] { attempt(); });
    } else {
        schedule();
    }
    up_told_ = false;
    auto events = events_;
    if (events->on_down) events->on_down(why);
}

void Connector::schedule() {
    const auto whole = static_cast<uint64_t>(backoff_);
    const auto delay = static_cast<Nanos>(prng_.between(whole / 2, whole));
    backoff_ = std::min(backoff_ * 2, options_.backoff_max);
    timer_.start(delay, [this] { attempt(); });
}

void Connector::call(uint16_t method, Bytes body, Buffer payload, Nanos timeout, RpcDone done) {
    used_at_ = loop_.now();
    if (is_up()) {
        peer_->call(method, std::move(body), std::move(payload), timeout, std::move(done));
        return;
    }
    if (is_ready()) {
        wait_for_link([this, method, body, payload, timeout, done, asked = used_at_] {
            const Nanos left = timeout == 0 ? 0 : timeout - (loop_.now() - asked);
            if (timeout == 0 || left > 0) return call(method, body, payload, left, done);
            done(RpcReply{Status(Errc::timeout, "no link to " + options_.address), {}, {}});
        });
        return;
    }
    loop_.post(lifetime_.guard([done = std::move(done), address = options_.address] {
        done(RpcReply{Status(Errc::disconnected, "not connected to " + address), {}, {}});
    }));
}

bool Connector::push(uint16_t method, Bytes body, Buffer payload) {
    used_at_ = loop_.now();
    if (is_up()) return peer_->push(method, std::move(body), std::move(payload));
    if (!is_ready()) return false;
    wait_for_link([this, method, body, payload] { push(method, body, payload); });
    return true;
}

}  // namespace lumeofs

// SPDX-License-Identifier: Apache-2.0
#include "common/rpc/metads.h"

#include <utility>

#include "common/base/log.h"

namespace lumeofs {

namespace {

constexpr size_t kMetadsMax = 64;  // that a program remembers

}  // namespace

bool is_answer(Errc code) {
    return code != Errc::unavailable && code != Errc::timeout && code != Errc::disconnected &&
           code != Errc::busy && code != Errc::shutting_down && code != Errc::not_leader &&
           code != Errc::corrupt && code != Errc::protocol;
}

Metads::Metads(
    Loop& loop, Transport& transport, Prng prng, std::function<Hello()> hello, MetadsEvents events)
    : loop_(loop),
      transport_(transport),
      prng_(prng),
      hello_(std::move(hello)),
      events_(std::move(events)) {}

void Metads::start(const std::vector<std::string>& addresses) {
    for (const std::string& address : addresses) add(address);
}

void Metads::stop() {
    for (Metad& metad : metads_) metad.connector->stop();
}

void Metads::reconnect() {
    for (Metad& metad : metads_) metad.connector->reconnect();
}

size_t Metads::add(const std::string& address) {
    const size_t at = metads_.size();
    ConnectorOptions how;
    how.address = address;
    how.hello = hello_;
    ConnectorEvents on;
    on.on_up = [this, at](RpcPeer&) {
        metads_[at].link = ++last_link_;
        metads_[at].refusal.clear();
        if (events_.on_up) events_.on_up(at);
    };
    on.on_down = [this, at](const Status&) {
        const uint64_t link = std::exchange(metads_[at].link, 0);
        if (events_.on_down) events_.on_down(at, link);
    };
    on.on_push = [this, at](const RpcPush& push) {
        if (events_.on_push) events_.on_push(at, push);
    };
    on.on_failure = [this, at, address](const Status& why) {
        const bool refuses = why.code() == Errc::acces || why.code() == Errc::nosys;
        const std::string text(refuses ? why.text() : "");
        // One alone may lag, and not know a new key yet.
        if (std::exchange(metads_[at].refusal, text) != text &&
            std::ranges::none_of(metads_, &std::string::empty, &Metad::refusal))
            LFS_LOG(error, "{}: {}", address, text);
        LFS_LOG(debug, "metad {} cannot be reached: {}", address, why.to_string());
    };
    metads_.push_back({std::make_unique<Connector>(
                           loop_, transport_, prng_.fork(address), std::move(how), std::move(on)),
                       0});
    metads_[at].connector->start();
    return at;
}

std::string Metads::refusal() const {
    std::string why;
    for (const Metad& metad : metads_) {
        if (metad.link != 0) return "";
        if (why.empty()) why = metad.refusal;
    }
    return why;
}

void Metads::pass(size_t at) {
    if (guess_ == at) guess_.reset();
    next_ = at + 1;
}

std::optional<size_t> Metads::to_ask() const {
    if (guess_ && link(*guess_) != 0) return guess_;
    for (size_t i = 0; i < metads_.size(); ++i) {
        const size_t at = (next_ + i) % metads_.size();
        if (metads_[at].link != 0) return at;
    }
    return std::nullopt;
}

std::optional<size_t> Metads::learn(uint64_t node, const std::string& address) {
    // By its address first: a link to a virtual one may lead to a host that has lost it since.
    for (size_t i = 0; i < metads_.size() && !address.empty(); ++i) {
        if (metads_[i].connector->address() == address) return i;
    }
    for (size_t i = 0; i < metads_.size(); ++i) {
        const RpcPeer* peer = metads_[i].connector->peer();
        if (node != 0 && peer != nullptr && peer->hello().node.value == node) return i;
    }
    if (address.empty() || metads_.size() >= kMetadsMax) return std::nullopt;
    return add(address);
}

}  // namespace lumeofs

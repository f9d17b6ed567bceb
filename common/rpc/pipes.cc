// SPDX-License-Identifier: Apache-2.0
#include "common/rpc/pipes.h"

#include <algorithm>
#include <utility>

#include "common/rpc/tunnel.h"
#include "common/rpc/watched_link.h"
#include "common/wire/frame.h"

namespace lumeofs {
namespace {

constexpr Nanos kConnect = 1 * kSecond;
constexpr Nanos kLife = 250 * kMillisecond;
constexpr Nanos kDrain = 5 * kMillisecond;

}  // namespace

Pipes::Pipes(Loop& loop, Transport& wires) : loop_(loop), wires_(wires), timer_(loop) {}

Pipes::~Pipes() { lifetime_.end(); }

// The link closes then, as nobody has it.
void Pipes::refuse(const std::shared_ptr<Link>& asker) {
    asker->send(own_reply(kPassOn, Errc::unavailable, {}));
}

void Pipes::open(std::shared_ptr<Link> asker, const Hello& hello, const std::string& address) {
    if (pipes_.size() + all_dials_ >= kMaxPipes || dials_[address] >= kMaxDials) {
        return refuse(asker);
    }
    const auto gone = std::make_shared<bool>(false);
    LinkEvents events;
    events.on_closed = [gone](const Status&) { *gone = true; };
    asker->set_events(std::move(events));
    ++dials_[address];
    ++all_dials_;
    Tunnels* const tunnels = wires_.tunnels();
    auto made = lifetime_.guard([=, this](Result<std::shared_ptr<Link>> link) {
        --all_dials_;
        if (--dials_[address] == 0) dials_.erase(address);
        if (*gone) return;
        if (!link.is_ok()) return refuse(asker);
        const HelloBytes there = encode_hello((*link)->peer());
        asker->send(own_reply(kPassOn, Errc::ok, tunnels ? View() : View(there)));
        join(asker, std::move(link).value());
    });
    const Nanos deadline = loop_.now() + kConnect;
    tunnels ? tunnels->connect_relay(address, deadline, std::move(made))
            : wires_.connect(address, hello, deadline, std::move(made));
}

void Pipes::join(std::shared_ptr<Link> asker, std::shared_ptr<Link> target) {
    const uint64_t number = ++last_pipe_;
    asker->set_events(hand_over(number, asker, target));
    target->set_events(hand_over(number, target, asker));
    pipes_.emplace(number, Pipe{std::move(asker), std::move(target)});
    if (!timer_.running()) timer_.start(kLife, [this] { tell_life(); });
}

LinkEvents Pipes::hand_over(uint64_t number,
                            const std::shared_ptr<Link>& from,
                            const std::shared_ptr<Link>& to) {
    const auto paused = std::make_shared<bool>(false);
    LinkEvents events;
    events.on_frame = [=,
                       this,
                       alive = lifetime_.watch(),
                       from = std::weak_ptr<Link>(from),
                       weak = std::weak_ptr<Link>(to)](Frame frame) {
        const auto link = weak.lock();
        if (alive.expired() || !link) return;
        if (!link->send(std::move(frame))) return end(number);
        if (full(*link) && !std::exchange(*paused, true)) {
            if (const auto source = from.lock()) source->pause(true);
            read_later(from, weak, paused);
        }
    };
    events.on_closed = lifetime_.guard([this, number](const Status&) { end(number); });
    return events;
}

void Pipes::read_later(std::weak_ptr<Link> from,
                       std::weak_ptr<Link> to,
                       std::shared_ptr<bool> paused) {
    loop_.after(kDrain, [=, this, alive = lifetime_.watch()] {
        const auto source = from.lock();
        const auto link = to.lock();
        if (alive.expired() || !source || !link) return;
        if (full(*link)) return read_later(from, to, paused);
        *paused = false;
        source->pause(false);
    });
}

// All have the same share, both ways: one that stands still takes nothing from the others.
bool Pipes::full(const Link& link) const {
    const uint64_t ways = 2 * std::max<uint64_t>(pipes_.size(), 1);
    return link.waiting() > std::min(kMaxWaiting, kMaxWaitingOfAll / ways);
}

// Both links close, but not from inside one of their callbacks.
void Pipes::end(uint64_t number) {
    loop_.post(lifetime_.guard([this, number] { pipes_.erase(number); }));
}

void Pipes::tell_life() {
    if (pipes_.empty()) return;
    timer_.start(kLife, [this] { tell_life(); });
    for (auto& [number, pipe] : pipes_) {
        const uint64_t moved = pipe.target->received() + pipe.target->taken();
        const bool moves = std::exchange(pipe.moved, moved) != moved;
        if (moves && pipe.asker->waiting() == 0) pipe.asker->send(own_reply(kPing, Errc::ok, {}));
    }
}

}  // namespace lumeofs

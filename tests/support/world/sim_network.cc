// SPDX-License-Identifier: Apache-2.0
#include "tests/support/world/sim_network.h"

#include <algorithm>
#include <deque>

#include "common/base/assert.h"
#include "common/rpc/keepalive.h"
#include "common/rpc/padding.h"
#include "common/rpc/path_mtu.h"
#include "common/wire/frame.h"
#include "common/wire/method.h"

namespace lumeofs::sim {

namespace {

constexpr uint64_t kBytesPerMicro = 1'000;  // 1 GB/s
constexpr size_t kFullSegmentBytes = 1'448;
constexpr size_t kBlackHolePassesBytes = 1'200;
using Done = std::function<void(Result<std::shared_ptr<Link>>)>;

}  // namespace

struct SimNetwork::Side {
    Side(SimNetwork& n, ProcessId p, Loop& l) : network(n), process(p), loop(&l) {}
    SimNetwork& network;
    const ProcessId process;
    Loop* loop;  // null: the process is dead
    std::weak_ptr<Side> other;
    ProcessId other_process = 0;
    Hello peer;
    std::string peer_address;
    size_t segment_bytes = kFullSegmentBytes;
    std::shared_ptr<LinkEvents> events;
    bool closed = false;  // no more frames in or out
    bool told = false;    // on_closed is on its way
    Nanos next_arrival = 0;
    uint64_t waiting_bytes = 0;  // sent to this side, not yet delivered
    uint64_t received = 0;
    uint64_t taken = 0;                             // by the other side's machine
    std::deque<std::pair<Frame, uint64_t>> held;    // arrived at a blocked way
    std::deque<std::pair<Frame, uint64_t>> queued;  // wait for the interfaces
    uint64_t transmitted = 0;                       // of the first of them
    uint64_t stall_event = 0;
    bool close_when_free = false;  // the other side gave up meanwhile
};

struct SimNetwork::Port {
    ProcessId process = 0;
    Loop* loop = nullptr;
    std::function<Hello()> hello;
    std::function<Status(const Hello&)> check;
    std::function<void(std::shared_ptr<Link>)> on_link;
    std::function<void(const Hello&, const std::string& origin)> on_caller;
    bool open = true;
};

class SimLink final : public Link {
public:
    explicit SimLink(std::shared_ptr<SimNetwork::Side> side) : side_(std::move(side)) {}
    ~SimLink() override {
        side_->events.reset();
        close();
    }
    bool send(Frame frame) override {
        LFS_ASSERT(frame.body.size() <= kMaxBodyBytes && frame.payload.size() <= kMaxPayloadBytes);
        auto other = side_->other.lock();
        if (side_->closed || closing_ || !other || !writable()) return false;
        const uint64_t bytes = kFrameHeaderBytes + frame.body.size() + frame.payload.size();
        side_->network.send(side_, other, std::move(frame), bytes);
        return true;
    }
    uint64_t waiting() const override {
        auto other = side_->other.lock();
        return other ? other->waiting_bytes : 0;
    }
    uint64_t received() const override { return side_->received + side_->transmitted; }
    uint64_t taken() const override {
        auto other = side_->other.lock();
        return side_->taken + (other ? other->transmitted : 0);
    }
    size_t segment_bytes() const override { return side_->segment_bytes; }
    void close() override {
        if (std::exchange(closing_, true)) return;
        side_->network.close_both(side_, "the peer closed the connection");
    }
    const Hello& peer() const override { return side_->peer; }
    const std::string& peer_address() const override { return side_->peer_address; }
    void set_events(LinkEvents events) override {
        if (!side_->told) {
            side_->events = std::make_shared<LinkEvents>(std::move(events));
        } else if (side_->loop != nullptr && events.on_closed) {
            // It ended between being made and being handed over.
            side_->loop->post([closed = std::move(events.on_closed)] {
                closed(Status(Errc::disconnected, "ended at once"));
            });
        }
    }

private:
    std::shared_ptr<SimNetwork::Side> side_;
    bool closing_ = false;
};

static std::shared_ptr<Link> link_of(std::shared_ptr<SimNetwork::Side> side) {
    return std::make_shared<SimLink>(std::move(side));
}

class SimListener final : public Listener {
public:
    SimListener(SimNetwork& network, std::shared_ptr<SimNetwork::Port> port, std::string address)
        : network_(network), port_(std::move(port)), address_(std::move(address)) {}
    ~SimListener() override {
        port_->open = false;
        auto found = network_.ports_.find(address_);
        if (found != network_.ports_.end() && found->second == port_) network_.ports_.erase(found);
    }
    const std::string& address() const override { return address_; }

private:
    SimNetwork& network_;
    std::shared_ptr<SimNetwork::Port> port_;
    const std::string address_;
};

class SimTransport final : public Transport {
public:
    SimTransport(SimNetwork& network, ProcessId process, Loop& loop)
        : network_(network),
          process_(process),
          loop_(loop),
          paths_(loop, std::bind_front(&SimTransport::dial, this)) {}
    void connect(const std::string& address,
                 const Hello& hello,
                 Nanos deadline,
                 Done done) override {
        if (network_.pads) return paths_.connect(address, hello, deadline, std::move(done));
        dial({address, hello, deadline}, std::move(done));
    }
    bool awaits_padding(const std::string& address) const override {
        return paths_.awaits_padding(address);
    }
    std::vector<std::string> black_holes() const override { return paths_.black_holes(); }
    Result<std::unique_ptr<Listener>> listen(
        const std::string& address,
        std::function<Hello()> hello,
        std::function<Status(const Hello&)> check,
        std::function<void(std::shared_ptr<Link>)> on_link) override {
        auto port = std::make_shared<SimNetwork::Port>(
            SimNetwork::Port{process_,
                             &loop_,
                             std::move(hello),
                             std::move(check),
                             std::move(on_link),
                             lifetime_.guard(std::bind_front(&PathMtu::note_caller, &paths_))});
        if (!network_.ports_.emplace(address, port).second) {
            return Status(Errc::exist, address + " is in use");
        }
        return std::unique_ptr<Listener>(std::make_unique<SimListener>(network_, port, address));
    }

private:
    void dial(const PathMtu::Attempt& attempt, Done done) {
        network_.dial(process_,
                      loop_,
                      attempt.address,
                      network_.as_said_by(process_, attempt.hello),
                      attempt.deadline,
                      attempt.segment_bytes,
                      std::move(done));
    }

    SimNetwork& network_;
    const ProcessId process_;
    Loop& loop_;
    PathMtu paths_;
    Lifetime lifetime_;
};

SimNetwork::~SimNetwork() = default;

std::unique_ptr<Transport> SimNetwork::transport(ProcessId process, Loop& loop) {
    return std::make_unique<SimTransport>(*this, process, loop);
}

Nanos SimNetwork::latency() {
    Nanos delay = static_cast<Nanos>(random_.between(static_cast<uint64_t>(faults.latency_min),
                                                     static_cast<uint64_t>(faults.latency_max)));
    if (faults.spike_per_10k != 0 && random_.chance(faults.spike_per_10k, 10'000)) {
        ++fired_;
        delay += static_cast<Nanos>(random_.below(static_cast<uint64_t>(faults.spike_max)));
    }
    return delay;
}

Nanos SimNetwork::slowness(ProcessId from, ProcessId to) const {
    const auto found = slow_.find({from, to});
    return found == slow_.end() ? 0 : found->second;
}

bool SimNetwork::passes(const Side& to, uint64_t bytes) const {
    if (is_blocked(to.other_process, to.process)) return false;
    return std::min<uint64_t>(bytes, to.segment_bytes) <= kBlackHolePassesBytes ||
           !black_holes_.contains({to.other_process, to.process});
}

void SimNetwork::remember(const SidePtr& a, const SidePtr& b) {
    if (sides_.size() > 256) {
        std::erase_if(sides_, [](const std::weak_ptr<Side>& side) { return side.expired(); });
    }
    sides_.push_back(a);
    sides_.push_back(b);
}

void SimNetwork::send(const SidePtr& from, const SidePtr& to, Frame frame, uint64_t bytes) {
    ++frames_;
    const Fate fate = inspect ? inspect(from->process, to->process, frame) : Fate();
    if (fate.lost) return;
    const bool raft =
        frame.kind == FrameKind::push && frame.method == static_cast<uint16_t>(Method::raft);
    if (faults.reset_per_100k != 0 && random_.chance(faults.reset_per_100k, 100'000)) {
        ++fired_;
        return close_both(from, "a frame was lost");
    }
    Nanos when = world_.now() + latency() + static_cast<Nanos>(bytes * 1000 / kBytesPerMicro);
    when += slowness(from->process, to->process);
    if (fate.late > 0) return deliver(to, when + fate.late, std::move(frame), bytes);
    if (raft) {
        if (random_.below(1000) < faults.raft_lost_per_1k) {
            ++fired_;
            return;
        }
        if (random_.below(1000) < faults.raft_repeated_per_1k) {
            ++fired_;
            const Nanos later = when + static_cast<Nanos>(random_.below(uint64_t{2} * kSecond));
            deliver(to, later, frame, bytes);
        }
        if (random_.below(1000) < faults.raft_reordered_per_1k) {
            ++fired_;
            when += static_cast<Nanos>(random_.below(uint64_t{500} * kMillisecond));
            return deliver(to, when, std::move(frame), bytes);
        }
    }
    when = std::max(when, to->next_arrival + 1);
    to->next_arrival = when;
    deliver(to, when, std::move(frame), bytes);
}

void SimNetwork::deliver(const SidePtr& to, Nanos when, Frame frame, uint64_t bytes) {
    to->waiting_bytes += bytes;
    world_.at(when, [this, to, frame = std::move(frame), bytes]() mutable {
        const bool is_limited = interface_rate_ != 0 || !own_rates_.empty();
        if (!is_limited && to->queued.empty()) return arrive(to, std::move(frame), bytes);
        to->queued.emplace_back(std::move(frame), bytes);
        if (to->queued.size() == 1) transmit(to);
    });
}

Nanos SimNetwork::transmit_time(ProcessId process, uint64_t bytes) const {
    const auto own = own_rates_.find(process);
    const uint64_t rate = own == own_rates_.end() ? interface_rate_ : own->second;
    return static_cast<Nanos>(rate != 0 ? bytes * kSecond / rate : 0);
}

// One burst of a link at a time, so that the links of an interface take turns.
void SimNetwork::transmit(const SidePtr& to) {
    constexpr uint64_t kBurstBytes = 16 << 10;
    const uint64_t burst = std::min(kBurstBytes, to->queued.front().second - to->transmitted);
    Nanos& sent = interfaces_[to->other_process].sends_until;
    Nanos& received = interfaces_[to->process].receives_until;
    sent = std::max(sent, world_.now()) + transmit_time(to->other_process, burst);
    received = std::max(received, world_.now()) + transmit_time(to->process, burst);
    world_.at(std::max(sent, received), [this, to, burst] {
        if (to->closed) return to->queued.clear();
        to->transmitted += burst;
        const bool blocked = is_blocked(to->other_process, to->process);
        if (blocked || to->transmitted == to->queued.front().second) {
            auto [frame, bytes] = std::move(to->queued.front());
            to->queued.pop_front();
            to->transmitted = 0;
            arrive(to, std::move(frame), bytes);
        }
        if (!to->queued.empty()) transmit(to);
    });
}

void SimNetwork::arrive(const SidePtr& to, Frame frame, uint64_t bytes) {
    if (to->closed) return;
    if (to->held.empty() && passes(*to, bytes)) return hand_over(to, std::move(frame), bytes);
    to->held.emplace_back(std::move(frame), bytes);
    if (to->stall_event != 0) return;
    to->stall_event = world_.at(world_.now() + kSendStall, [this, to] {
        to->stall_event = 0;
        if (to->held.empty() || to->closed) return;
        // The sender gives up; the receiver hears of it when it can be reached again.
        to->held.clear();
        to->close_when_free = true;
        if (auto from = to->other.lock()) close_side(from, "the peer takes nothing");
        // A black hole lets the reset through.
        if (black_holes_.contains({to->other_process, to->process}) && passes(*to, 0))
            close_side(to, "the peer gave up");
    });
}

void SimNetwork::hand_over(const SidePtr& to, Frame frame, uint64_t bytes) {
    world_.note(to->process * 1000 + frame.method);
    if (to->loop == nullptr) return;
    to->received += bytes;
    const auto from = to->other.lock();
    if (from && !is_blocked(to->process, to->other_process)) from->taken += bytes;
    to->loop->post([to, bytes, frame = std::move(frame)]() mutable {
        to->waiting_bytes -= std::min(bytes, to->waiting_bytes);
        auto events = to->events;
        if (!to->closed && events && events->on_frame) events->on_frame(std::move(frame));
    });
}

void SimNetwork::close_side(const SidePtr& side, std::string why) {
    if (side->told) return;
    side->told = true;
    side->closed = true;
    side->held.clear();
    if (side->loop == nullptr) return;
    side->loop->post([side, why = std::move(why)] {
        auto events = std::exchange(side->events, nullptr);
        if (events && events->on_closed) events->on_closed(Status(Errc::disconnected, why));
    });
}

void SimNetwork::close_both(const SidePtr& side, const std::string& why) {
    close_side(side, "closed here");
    auto other = side->other.lock();
    if (!other || other->told) return;
    // Frames that were sent before the close still arrive first.
    const Nanos when = std::max(world_.now() + latency(), other->next_arrival + 1);
    other->next_arrival = when;
    world_.at(when, [this, other, why] {
        if (is_blocked(other->other_process, other->process)) {
            other->close_when_free = true;
        } else {
            close_side(other, why);
        }
    });
}

void SimNetwork::unblock(ProcessId from, ProcessId to) {
    if (blocked_.erase({from, to}) != 0) resume(from, to);
}

void SimNetwork::lose_large_packets(ProcessId from, ProcessId to, bool loses) {
    LFS_ASSERT(pads);
    if (loses) black_holes_.insert({from, to});
    if (!loses && black_holes_.erase({from, to}) != 0 && !is_blocked(from, to)) resume(from, to);
}

void SimNetwork::resume(ProcessId from, ProcessId to) {
    for (size_t i = 0; i < sides_.size(); ++i) {
        auto side = sides_[i].lock();
        if (!side || side->process != to || side->other_process != from || side->closed) continue;
        while (!side->held.empty() && passes(*side, side->held.front().second)) {
            auto [frame, bytes] = std::move(side->held.front());
            side->held.pop_front();
            hand_over(side, std::move(frame), bytes);
        }
        if (side->close_when_free) close_side(side, "the peer gave up");
    }
}

void SimNetwork::heal() {
    slow_.clear();
    for (const auto& [from, to] : std::set(black_holes_)) lose_large_packets(from, to, false);
    while (!blocked_.empty()) {
        const auto way = *blocked_.begin();
        unblock(way.first, way.second);
    }
}

void SimNetwork::reset_links(ProcessId a, ProcessId b) {
    for (size_t i = 0; i < sides_.size(); ++i) {
        auto side = sides_[i].lock();
        if (side && side->process == a && side->other_process == b && !side->closed) {
            ++fired_;
            close_both(side, "connection reset");
        }
    }
}

void SimNetwork::process_died(ProcessId process, bool silently) {
    std::erase_if(ports_, [&](auto& port) {
        if (port.second->process == process) port.second->open = false;
        return port.second->process == process;
    });
    for (size_t i = 0; i < sides_.size(); ++i) {
        auto side = sides_[i].lock();
        if (!side || side->process != process || side->loop == nullptr) continue;
        side->loop = nullptr;
        side->closed = true;
        side->told = true;
        auto other = side->other.lock();
        if (!other || other->told) continue;
        const Nanos delay =
            silently ? static_cast<Nanos>(random_.below(uint64_t{20} * kSecond)) : latency();
        world_.at(std::max(world_.now() + delay, other->next_arrival + 1),
                  [this, other] { close_side(other, "the peer is gone"); });
    }
}

Hello SimNetwork::as_said_by(ProcessId process, Hello hello) const {
    if (!newer.contains(process)) return hello;
    ++hello.protocol_revision;
    hello.features |= uint64_t{1} << 63;
    return hello;
}

// A hello that has a login already is passed on for another one, who would speak through a tunnel.
std::optional<auth::Pass> SimNetwork::log_in(ProcessId from,
                                             const std::string& address,
                                             Hello* hello) {
    if (hello->login.is_set()) from = holders_.at({hello->node, hello->login.credential});
    const auto own = keys.find(from);
    if (own == keys.end()) return std::nullopt;
    *hello = own->second->as_caller(*hello);
    const auth::Pass pass = *own->second->pass_for(address, *hello);
    hello->login = pass.login;
    holders_[{hello->node, pass.login.credential}] = from;
    return pass;
}

Status SimNetwork::let_in(ProcessId listener,
                          const Hello& own,
                          const Hello& caller,
                          const std::optional<auth::Pass>& pass,
                          const std::string& from) {
    if (!keys.contains(listener)) return ok_status();
    auth::Keys& ring = *keys.at(listener);
    if (!pass || ring.secret_of(caller) != pass->secret || own.role != pass->role ||
        (pass->node && pass->node != own.node)) {
        ring.note_refusal(caller);
        return Status(Errc::acces, "it does not know our key");
    }
    const Status admitted = ring.admit(caller, from);
    if (admitted.code() == Errc::acces) ring.note_refusal(caller);
    return admitted.is_ok() ? admitted : Status(Errc::acces, admitted.text());
}

// The timer holds the link until the dialler's padding has come.
void SimNetwork::accept(const SidePtr& near,
                        const std::shared_ptr<Port>& port,
                        const std::function<Status()>& admit) {
    if ((near->peer.features & kPadding) == 0) return port->on_link(link_of(near));
    const auto held = std::make_shared<std::shared_ptr<Link>>(link_of(near));
    LinkEvents events;
    events.on_frame = [weak = std::weak_ptr(held), port, admit](const Frame& first) {
        const auto still = weak.lock();
        if (!still || !*still) return;
        LFS_ASSERT(first.method == kPaddingMethod);
        const std::shared_ptr<Link> link = std::exchange(*still, nullptr);
        if (!port->open || !admit().is_ok()) return;
        link->send(padding_frame(link->segment_bytes()));
        port->on_link(link);
    };
    (*held)->set_events(std::move(events));
    near->loop->after(kHandshakeTimeout, [held] {});
}

void SimNetwork::dial(ProcessId from,
                      Loop& loop,
                      const std::string& address,
                      Hello hello,
                      Nanos deadline,
                      int segment_bytes,
                      Done done) {
    const std::optional<auth::Pass> pass = log_in(from, address, &hello);
    std::string origin =
        keys.empty() ? "sim:" + std::to_string(from) : "10.0.0." + std::to_string(from) + ":1";
    if (origins.contains(from)) origin = origins.at(from);
    // Held by the dialler's side, so that nothing is called in a process that has died.
    auto far = std::make_shared<Side>(*this, from, loop);
    if (segment_bytes != 0) far->segment_bytes = static_cast<size_t>(segment_bytes);
    auto over = std::make_shared<bool>(false);
    auto fail = [far, over, done](const Status& status) {
        if (far->loop == nullptr || std::exchange(*over, true)) return;
        far->loop->post([done, status] { done(status); });
    };
    sides_.push_back(far);
    auto found = ports_.find(address);
    const ProcessId target = found == ports_.end() ? 0 : found->second->process;
    const Nanos round_trip = pads ? slowness(from, target) + slowness(target, from) : 0;
    const Nanos there = world_.now() + latency() + round_trip;
    const Nanos left = std::max<Nanos>(0, deadline - loop.now());
    world_.at(world_.now() + left,
              [fail, address] { fail(Status(Errc::timeout, "no answer from " + address)); });
    if (target != 0 && (is_blocked(from, target) || is_blocked(target, from))) return;
    world_.at(there, [=, this] {
        auto port = ports_.find(address);
        if (port == ports_.end()) {
            return fail(Status(Errc::disconnected, "nobody listens on " + address));
        }
        auto listening = port->second;
        listening->loop->post([=, this] {
            if (*over) return;
            if (!listening->open || far->loop == nullptr) {
                return fail(Status(Errc::disconnected, "nobody listens on " + address));
            }
            const Hello own = as_said_by(listening->process, listening->hello());
            const auto admit = [=, this]() -> Status {
                LFS_TRY(check_hello(own, hello));
                LFS_TRY(let_in(listening->process, own, hello, pass, origin));
                listening->on_caller(hello, origin);
                return listening->check ? listening->check(hello) : ok_status();
            };
            const Status status = admit();
            if (!status.is_ok()) return fail(status.with_context("refused by " + address));
            *over = true;
            auto near = std::make_shared<Side>(*this, listening->process, *listening->loop);
            near->peer = hello;
            near->peer_address = origin;
            near->other = far;
            near->other_process = from;
            far->peer = own;
            far->peer_address = address;
            far->other = near;
            far->other_process = listening->process;
            near->segment_bytes = far->segment_bytes;
            remember(near, far);
            far->next_arrival = world_.now() + latency();
            world_.at(far->next_arrival, [far, near, done] {
                if (far->loop == nullptr) return;
                far->loop->post([far, near, done] { done(link_of(far)); });
            });
            accept(near, listening, admit);
        });
    });
}

}  // namespace lumeofs::sim

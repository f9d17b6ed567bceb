// SPDX-License-Identifier: Apache-2.0
#include "common/rpc/lanes.h"

#include <algorithm>
#include <utility>

#include "common/base/assert.h"
#include "common/base/log.h"
#include "common/base/log_scope.h"
#include "common/wire/codec.h"
#include "common/wire/messages.h"
#include "common/wire/method.h"

namespace lumeofs {
namespace {

constexpr size_t kCopiedMax = 16 * 1024;  // of a body or a payload
constexpr size_t kGatheredMax = 256 * 1024;
constexpr size_t kBytesOfHead = 96;
constexpr Nanos kTrunkKept = 10 * kSecond;
constexpr Nanos kTrunkLate = 200 * kMillisecond;
constexpr auto kLanes = static_cast<uint16_t>(Method::lanes);
constexpr auto kOpenLane = static_cast<uint16_t>(Method::open_lane);

// One may end while the next is opened.
size_t lanes_max(Role caller) {
    return caller == Role::metad || caller == Role::chunkd ? 2 * kLastGroup : 2;
}

struct LanePort final : Listener {
    std::shared_ptr<Lanes::Port> port;
    std::string at;
    const std::string& address() const override { return at; }
};

}  // namespace

struct Lanes::Wish {
    uint32_t group = 0;
    Nanos until = 0;
    Dialled done;  // null: it was answered

    void answer(Result<std::shared_ptr<Link>> link) {
        const LogScope scope(group);
        if (const Dialled call = std::exchange(done, nullptr)) call(std::move(link));
    }
};

class Lanes::Trunk : public std::enable_shared_from_this<Trunk> {
public:
    Trunk(Loop& loop_in, std::shared_ptr<RpcPeer> peer_in, bool dials)
        : loop(loop_in), peer(std::move(peer_in)), dials_(dials) {}

    bool is_open() const { return !ended_ && peer->is_open(); }
    uint64_t waiting() const { return peer->waiting() + bytes_; }
    bool send(uint32_t lane, Frame frame);
    void send_end(uint32_t lane);
    void flush();
    void receive(RpcPush push);
    void end(const Status& why);

    Loop& loop;
    const std::shared_ptr<RpcPeer> peer;
    std::shared_ptr<Link> link;  // of `peer`, on the dialling side
    std::map<uint32_t, std::weak_ptr<Lane>> lanes;
    uint32_t last_lane = 0;
    uint64_t heard = 0;  // frames

private:
    template <typename F>
    Task later(F work) {
        return guarded_by(weak_from_this(), [this, work] {
            if (is_open()) work(*this);
        });
    }
    wire::LaneFrameT& gather(uint32_t lane);
    void watch();

    const bool dials_;
    wire::LaneFramesT gathered_;
    Buffer outside_;
    size_t bytes_ = 0;
    bool is_due_ = false, is_watched_ = false, ended_ = false;
};

class Lanes::Lane final : public Link, public std::enable_shared_from_this<Lane> {
public:
    Lane(std::shared_ptr<Trunk> trunk, uint32_t number, uint32_t group)
        : trunk_(std::move(trunk)), number_(number), group_(group) {}
    ~Lane() override {
        if (!why_) trunk_->send_end(number_);
    }

    bool send(Frame frame) override {
        return !why_ && writable() && trunk_->send(number_, std::move(frame));
    }
    uint64_t waiting() const override { return trunk_->waiting(); }
    void close() override {
        if (why_) return;
        trunk_->send_end(number_);
        early_.clear();
        ended(Status(Errc::disconnected, "closed"));
    }
    const Hello& peer() const override { return trunk_->peer->hello(); }
    const std::string& peer_address() const override { return trunk_->peer->address(); }
    void set_events(LinkEvents events) override {
        events_ = std::make_shared<LinkEvents>(std::move(events));
        if (why_ || !early_.empty()) catch_up_soon();
    }

    void arrived(Frame frame) {
        const LogScope scope(group_);
        const auto events = events_;
        if (!events || !early_.empty()) return early_.push_back(std::move(frame));
        if (events->on_frame) events->on_frame(std::move(frame));
    }
    void ended(const Status& why) {
        if (why_) return;
        why_ = why;
        catch_up_soon();
    }

private:
    void catch_up_soon() {
        trunk_->loop.post([weak = weak_from_this()] {
            if (const auto self = weak.lock()) self->catch_up();
        });
    }
    void catch_up() {
        const LogScope scope(group_);
        for (auto events = events_; events && !early_.empty(); events = events_) {
            Frame frame = std::move(early_.front());
            early_.pop_front();
            if (events->on_frame) events->on_frame(std::move(frame));
        }
        const auto events = events_;
        if (why_ && events && events->on_closed && !std::exchange(is_told_, true))
            events->on_closed(*why_);
    }

    const std::shared_ptr<Trunk> trunk_;
    const uint32_t number_, group_;
    std::shared_ptr<LinkEvents> events_;
    std::deque<Frame> early_;    // came before anybody wanted them
    std::optional<Status> why_;  // it has ended
    bool is_told_ = false;
};

// --- a trunk -------------------------------------------------------------------------------------

wire::LaneFrameT& Lanes::Trunk::gather(uint32_t lane) {
    bytes_ += kBytesOfHead;
    wire::LaneFrameT& one = *gathered_.frames.emplace_back(std::make_unique<wire::LaneFrameT>());
    one.lane = lane;
    return one;
}

bool Lanes::Trunk::send(uint32_t lane, Frame frame) {
    if (!is_open()) return false;
    if (frame.body.size() > kCopiedMax) flush();
    wire::LaneFrameT& one = gather(lane);
    one.kind = static_cast<uint8_t>(frame.kind);
    one.method = frame.method;
    one.status = frame.status;
    one.request_id = frame.request_id;
    one.deadline_ms = frame.deadline_ms;
    if (frame.payload.size() > kCopiedMax) {
        gathered_.outside = wire::Outside::payload;
        outside_ = std::move(frame.payload);
    } else if (frame.body.size() > kMaxBodyBytes / 2) {
        gathered_.outside = wire::Outside::body;
        outside_ = Buffer::copy_of(std::exchange(frame.body, {}));
    }
    one.body = std::move(frame.body);
    if (gathered_.outside != wire::Outside::payload)
        one.payload.assign(frame.payload.view().begin(), frame.payload.view().end());
    bytes_ += one.body.size() + one.payload.size();
    if (frame.kind == FrameKind::request && dials_) watch();
    if (!outside_.empty() || bytes_ > kGatheredMax) {
        flush();
    } else if (!std::exchange(is_due_, true)) {
        loop.at_end_of_batch(later([](Trunk& self) {
            self.is_due_ = false;
            self.flush();
        }));
    }
    return true;
}

// Also from a destructor, when the loop has stopped.
void Lanes::Trunk::send_end(uint32_t lane) {
    lanes.erase(lane);
    if (!is_open()) return;
    gather(lane);
    if (bytes_ > kGatheredMax) flush();
    loop.post(later([](Trunk& self) {
        self.flush();
        if (!self.dials_ || !self.lanes.empty()) return;
        self.loop.after(kTrunkKept, self.later([last = self.last_lane](Trunk& idle) {
            if (idle.last_lane == last) idle.peer->close();
        }));
    }));
}

// A lane must not go on behind a frame that is missing.
void Lanes::Trunk::flush() {
    if (gathered_.frames.empty()) return;
    bytes_ = 0;
    Bytes body = wire::encode<wire::LaneFrames>(std::exchange(gathered_, {}));
    if (peer->push(kLanes, std::move(body), std::exchange(outside_, {}))) return;
    end(Status(Errc::disconnected, "the connection takes no more"));
}

// Only a connection with a question open looks for a way around a cut (watched_link.h).
void Lanes::Trunk::watch() {
    if (std::exchange(is_watched_, true)) return;
    loop.after(kTrunkLate, later([before = heard](Trunk& self) {
                   self.is_watched_ = self.heard == before;
                   if (!self.is_watched_) return;
                   const Task answered =
                       self.later([](Trunk& again) { again.is_watched_ = false; });
                   self.peer->call(kLanes, {}, {}, 0, [answered](const RpcReply&) { answered(); });
               }));
}

void Lanes::Trunk::receive(RpcPush push) {
    const auto self = shared_from_this();
    ++heard;
    auto all = wire::decode<wire::LaneFrames>(push.body);
    if (!all) return end(all.status());
    for (const auto& one : all->frames) {
        if (one->kind > static_cast<uint8_t>(FrameKind::push))
            return end(Status(Errc::protocol, "a frame of an unknown kind in a lane"));
        const auto found = lanes.find(one->lane);
        const std::shared_ptr<Lane> lane = found == lanes.end() ? nullptr : found->second.lock();
        if (!lane) continue;  // our end of it is on its way
        if (one->kind == 0) {
            lane->ended(Status(Errc::disconnected, "closed by the other side"));
            send_end(one->lane);
            continue;
        }
        Frame frame{FrameKind{one->kind},
                    one->method,
                    one->status,
                    one->request_id,
                    one->deadline_ms,
                    {},
                    {}};
        frame.body = std::move(one->body);
        if (!one->payload.empty()) frame.payload = Buffer::copy_of(one->payload);
        const auto outside = one == all->frames.back() ? all->outside : wire::Outside::nothing;
        if (outside == wire::Outside::payload) frame.payload = push.payload;
        if (outside == wire::Outside::body)
            frame.body.assign(push.payload.view().begin(), push.payload.view().end());
        lane->arrived(std::move(frame));
    }
}

void Lanes::Trunk::end(const Status& why) {
    if (std::exchange(ended_, true)) return;
    peer->close();
    for (const auto& [number, weak] : std::exchange(lanes, {})) {
        if (const auto lane = weak.lock()) lane->ended(why);
    }
}

// --- dialling ------------------------------------------------------------------------------------

void Lanes::connect(
    uint32_t group, const std::string& to, const Hello& own, Nanos until, Dialled done) {
    const auto wish = std::make_shared<Wish>(Wish{group, until, std::move(done)});
    Dialling& line = dialled_[to];
    if (line.trunk && line.trunk->is_open()) return open(line.trunk, wish);
    if (line.trunk) std::exchange(line.trunk, nullptr)->end(Status(Errc::disconnected));
    line.waiting.push_back(wish);
    if (line.waiting.size() > 1) return;
    transport_.connect(
        to, own, until, lifetime_.guard([=, this](auto link) { dialled(to, std::move(link)); }));
}

void Lanes::dialled(const std::string& address, Result<std::shared_ptr<Link>> link) {
    Dialling& line = dialled_[address];
    const auto waiting = std::exchange(line.waiting, {});
    if (!link) {
        for (const auto& wish : waiting)
            loop_.post([wish, why = link.status()] { wish->answer(why); });
        return;
    }
    line.trunk = std::make_shared<Trunk>(loop_, RpcPeer::create(loop_, *link, {}), true);
    line.trunk->link = *link;
    const std::weak_ptr<Trunk> weak = line.trunk;
    RpcHandlers on;
    on.on_push = [weak](RpcPush push) {
        if (const auto trunk = weak.lock(); trunk && push.method == kLanes)
            trunk->receive(std::move(push));
    };
    on.on_closed = [weak](const Status& why) {
        if (const auto trunk = weak.lock()) trunk->end(why);
    };
    line.trunk->peer->set_handlers(std::move(on));
    for (const auto& wish : waiting) open(line.trunk, wish);
}

void Lanes::open(const std::shared_ptr<Trunk>& trunk, const std::shared_ptr<Wish>& wish) {
    wire::OpenLaneT asked;
    asked.lane = ++trunk->last_lane;
    asked.group = wish->group;
    const auto lane = std::make_shared<std::shared_ptr<Lane>>(
        std::make_shared<Lane>(trunk, asked.lane, asked.group));
    trunk->lanes[asked.lane] = *lane;
    trunk->flush();  // the end of the lane before
    // The trunk may go without a word, so the time is kept here.
    const Nanos patience = std::max(wish->until - loop_.now(), kTrunkLate);
    // A busy metad easily misses Raft's short deadline. While its host acknowledges our bytes, a
    // new connection would not help, and would interrupt all other groups. Only longer deadlines
    // use a relay, whose acknowledgements prove nothing.
    const auto signs_of_life = [trunk, is_straight = patience <= kStraightPatience] {
        return trunk->heard + (is_straight ? trunk->link->taken() : 0);
    };
    const TimerId late = loop_.after(patience, [=, before = signs_of_life()] {
        const Status why(Errc::timeout, "no answer");
        if (signs_of_life() == before) trunk->end(why);
        lane->reset();
        wish->answer(why);
    });
    // Not held by the call: the lane holds its trunk.
    auto answered =
        [&loop = loop_, late, wish, weak = std::weak_ptr(lane), from = std::weak_ptr(trunk)](
            const RpcReply& reply) {
            const auto held = weak.lock();
            if (!held || !*held || !wish->done) return;
            if (reply.status.code() == Errc::timeout) return;  // no sign of life: `late` decides
            ++from.lock()->heard;
            const std::shared_ptr<Link> made = std::move(*held);
            loop.cancel(late);
            wish->answer(reply.status.is_ok() ? Result(made) : reply.status);
        };
    trunk->peer->call(kOpenLane, wire::encode<wire::OpenLane>(asked), {}, patience, answered);
}

// --- listening -----------------------------------------------------------------------------------

RpcServerEvents Lanes::beside(RpcServerEvents events) {
    events.on_request = [this, other = events.on_request](RpcPeer& peer, RpcRequest request) {
        if (request.method == kOpenLane) return accept(peer, request);
        request.method == kLanes ? request.responder.reply_ok() : other(peer, std::move(request));
    };
    events.on_push = [this, other = events.on_push](RpcPeer& peer, RpcPush push) {
        if (push.method != kLanes) return other ? other(peer, std::move(push)) : void();
        if (const auto found = by_peer_.find(&peer); found != by_peer_.end())
            found->second->receive(std::move(push));
    };
    events.on_gone = [this, other = events.on_gone](RpcPeer& peer, const Status& why) {
        if (const auto found = by_peer_.extract(&peer)) {
            found.mapped()->end(why);
            std::erase_if(accepted_, [&](const auto& one) { return one.get() == found.mapped(); });
        }
        if (other) other(peer, why);
    };
    return events;
}

void Lanes::accept(RpcPeer& peer, const RpcRequest& request) {
    const Responder& to = request.responder;
    const auto asked = wire::decode<wire::OpenLane>(request.body);
    if (!asked) return to.reply(asked.status());
    const auto found = ports_.find(asked->group);
    const std::shared_ptr<Port> port = found == ports_.end() ? nullptr : found->second.lock();
    if (!port)
        return to.reply(Status(Errc::unavailable, fmt::format("no group {} here", asked->group)));
    if (const Status fits = port->check(peer.hello()); !fits.is_ok()) return to.reply(fits);
    Trunk*& trunk = by_peer_[&peer];
    if (!trunk) {
        accepted_.push_back(std::make_shared<Trunk>(loop_, peer.shared_from_this(), false));
        trunk = accepted_.back().get();
    }
    if (asked->lane <= trunk->last_lane || trunk->lanes.size() >= lanes_max(peer.hello().role))
        return to.reply(Status(Errc::busy, "no further lane on this connection"));
    trunk->last_lane = asked->lane;
    const auto lane = std::make_shared<Lane>(trunk->shared_from_this(), asked->lane, asked->group);
    trunk->lanes[asked->lane] = lane;
    to.reply_ok();
    port->on_link(lane);
}

void Lanes::send_now() {
    for (const auto& [address, line] : dialled_) {
        if (line.trunk) line.trunk->flush();
    }
}

void Lanes::stop() {
    const Status why(Errc::shutting_down);
    lifetime_.restart();
    for (const auto& [address, line] : std::exchange(dialled_, {})) {
        if (line.trunk) line.trunk->end(why);
    }
    for (const auto& trunk : std::exchange(accepted_, {})) trunk->end(why);
    by_peer_.clear();
    ports_.clear();
}

void LaneTransport::connect(const std::string& address,
                            const Hello& hello,
                            Nanos deadline,
                            Lanes::Dialled done) {
    if (group_ == 0) return lanes_.transport_.connect(address, hello, deadline, std::move(done));
    lanes_.connect(group_, address, hello, deadline, std::move(done));
}

Result<std::unique_ptr<Listener>> LaneTransport::listen(
    const std::string& address,
    std::function<Hello()>,
    std::function<Status(const Hello&)> check,
    std::function<void(std::shared_ptr<Link>)> on_link) {
    LFS_ASSERT(group_ != 0);
    auto listener = std::make_unique<LanePort>();
    listener->port =
        std::make_shared<Lanes::Port>(Lanes::Port{std::move(check), std::move(on_link)});
    listener->at = address;
    lanes_.ports_[group_] = listener->port;
    return std::unique_ptr<Listener>(std::move(listener));
}

}  // namespace lumeofs

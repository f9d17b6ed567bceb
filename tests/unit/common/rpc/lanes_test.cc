// SPDX-License-Identifier: Apache-2.0
#include "common/rpc/lanes.h"

#include <doctest/doctest.h>

#include "common/rpc/inproc_transport.h"
#include "common/wire/method.h"
#include "tests/unit/fake_loop.h"

namespace lumeofs {
namespace {

enum class PeerState : uint8_t { running, stalled, cut_off };

// Only a running peer gets frames. The host of a stalled one still acknowledges them.
struct FaultyLink final : Link {
    FaultyLink(std::shared_ptr<Link> wrapped, const PeerState& state_of_peer)
        : link(std::move(wrapped)), state(state_of_peer) {}
    bool send(Frame frame) override {
        acknowledged += state == PeerState::cut_off ? 0 : 1;
        return state != PeerState::running || link->send(std::move(frame));
    }
    uint64_t taken() const override { return acknowledged; }
    void close() override { link->close(); }
    const Hello& peer() const override { return link->peer(); }
    const std::string& peer_address() const override { return link->peer_address(); }
    void set_events(LinkEvents events) override { link->set_events(std::move(events)); }

    std::shared_ptr<Link> link;
    const PeerState& state;
    uint64_t acknowledged = 0;
};

struct FaultyTransport final : Transport {
    explicit FaultyTransport(Transport& wrapped) : transport(wrapped) {}
    void connect(const std::string& to,
                 const Hello& own,
                 Nanos until,
                 Lanes::Dialled done) override {
        transport.connect(to, own, until, [this, done](Result<std::shared_ptr<Link>> link) {
            done(std::shared_ptr<Link>(std::make_shared<FaultyLink>(*link, state)));
        });
    }
    Result<std::unique_ptr<Listener>> listen(const std::string&,
                                             std::function<Hello()>,
                                             std::function<Status(const Hello&)>,
                                             std::function<void(std::shared_ptr<Link>)>) override {
        return Status(Errc::nosys);
    }

    Transport& transport;
    PeerState state = PeerState::running;
};

// A server that echoes in groups 1 to 3, and somebody who dials it.
struct TwoPrograms {
    TwoPrograms() {
        RpcServerEvents first;
        first.allows = [this](const Hello&, uint16_t method) {
            frames += method == static_cast<uint16_t>(Method::lanes);
            return Status();
        };
        trunks = std::make_unique<RpcServer>(loop, transport, theirs.beside(first));
        REQUIRE(trunks->listen("there:1", Hello()).is_ok());
        for (uint32_t group = 1; group <= 3; ++group) {
            RpcServerEvents on;
            on.on_request = [group](RpcPeer&, RpcRequest request) {
                request.body.push_back(static_cast<uint8_t>(group));
                request.responder.reply_ok(request.body, request.payload);
            };
            doors.emplace_back(loop, ways.emplace_back(theirs, group), on);
            REQUIRE(doors.back().listen("", Hello()).is_ok());
        }
    }
    Result<std::shared_ptr<RpcPeer>> dial(uint32_t group,
                                          Role role = Role::chunkd,
                                          Nanos patience = kSecond) {
        std::optional<Result<std::shared_ptr<RpcPeer>>> made;
        Hello own;
        own.role = role;
        LaneTransport(ours, group).connect("there:1", own, loop.now() + patience, [&](auto link) {
            made = link ? Result(RpcPeer::create(loop, *link, {})) : link.status();
        });
        REQUIRE(loop.run_until([&] { return made.has_value(); }, 2 * kSecond));
        return *made;
    }

    FakeLoop loop;
    InprocTransport transport{loop, std::make_shared<InprocNetwork>()};
    FaultyTransport faulty{transport};
    Lanes ours{loop, faulty}, theirs{loop, transport};
    std::unique_ptr<RpcServer> trunks;
    std::deque<LaneTransport> ways;
    std::deque<RpcServer> doors;
    uint64_t frames = 0;
};

}  // namespace

TEST_CASE("lanes share a connection and a frame, and each reaches its own group") {
    TwoPrograms two;
    const std::vector peers = {*two.dial(1), *two.dial(2), *two.dial(3)};
    CHECK(two.trunks->peer_count() == 1);
    CHECK(two.dial(4).code() == Errc::unavailable);
    two.loop.run_for(kSecond);
    two.frames = 0;
    Bytes answered;
    for (const auto& peer : peers)
        peer->call(1, {}, {}, kSecond, [&](const RpcReply& reply) {
            answered.push_back(reply.body.at(0));
        });
    two.loop.run_for(kSecond);
    CHECK(answered == Bytes{1, 2, 3});
    CHECK(two.frames == 1);
}

TEST_CASE("frames of any size keep their order in a lane") {
    TwoPrograms two;
    const auto peer = *two.dial(2);
    const std::pair<size_t, size_t> sizes[] = {{1, 0},
                                               {10, 100},
                                               {kMaxBodyBytes - 1, 5},
                                               {3, kMaxPayloadBytes},
                                               {300'000, 0},
                                               {2, 20'000}};
    size_t answered = 0;
    for (const auto& [body, payload] : sizes) {
        const Bytes bytes(payload, static_cast<uint8_t>(body));
        peer->call(
            1, Bytes(body, 7), Buffer::copy_of(bytes), kSecond, [&, bytes](const RpcReply& reply) {
                CHECK(reply.body.size() == sizes[answered++].first + 1);
                CHECK(std::ranges::equal(reply.payload.view(), bytes));
            });
    }
    two.loop.run_for(kSecond);
    CHECK(answered == std::size(sizes));
}

TEST_CASE("a lane ends by itself or with its trunk; a trunk ends when nobody needs it") {
    TwoPrograms two;
    const auto one = *two.dial(1), other = *two.dial(2);
    two.doors[0].close_if([](const RpcPeer&) { return true; });
    two.loop.run_for(kSecond);
    CHECK((!one->is_open() && other->is_open()));
    two.trunks->close_if([](const RpcPeer&) { return true; });
    two.loop.run_for(kSecond);
    CHECK((!other->is_open() && two.doors[1].peer_count() == 0));
    (*two.dial(3))->close();
    two.loop.run_for(kMinute);
    CHECK(two.trunks->peer_count() + two.doors[2].peer_count() == 0);
}

TEST_CASE("a metad that is slow to open a lane keeps the others, unless its host is silent") {
    for (const PeerState state : {PeerState::stalled, PeerState::cut_off}) {
        TwoPrograms two;
        // The deadline of this call then expires the next one, before the lane's own timer fires.
        const auto other = *two.dial(1, Role::metad, kStraightPatience);
        two.faulty.state = state;
        CHECK(two.dial(2, Role::metad, kStraightPatience).code() == Errc::timeout);
        two.loop.run_for(kSecond);
        CHECK(other->is_open() == (state == PeerState::stalled));
    }
}

TEST_CASE("a client has few lanes on a connection") {
    TwoPrograms two;
    const auto first = two.dial(1, Role::client), second = two.dial(1, Role::client);
    CHECK((first && second));
    CHECK(two.dial(1, Role::client).code() == Errc::busy);
}

}  // namespace lumeofs

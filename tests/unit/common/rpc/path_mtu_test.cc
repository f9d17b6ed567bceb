// SPDX-License-Identifier: Apache-2.0
// Black holes, slow links and lost packets, on the simulator's network.
#include "common/rpc/path_mtu.h"

#include <doctest/doctest.h>

#include "common/rpc/connector.h"
#include "common/rpc/detour.h"
#include "common/rpc/padding.h"
#include "common/rpc/server.h"
#include "tests/support/world/sim_network.h"

namespace lumeofs::path_test {
namespace {

constexpr sim::ProcessId kCaller = 1, kServer = 2, kThird = 3;
constexpr uint16_t kHeld = 2;  // a method that the test answers
using Hosts = std::vector<std::string>;

// A caller that keeps a connection to the server, and knows a third that could relay it.
struct Path {
    struct Host {
        Host(Path& path, sim::ProcessId id)
            : loop(path.world, id, path.skew),
              transport(loop, path.network.transport(id, loop), Prng(id)) {
            RpcServerEvents events;
            events.check = [this](const Hello&) { return ++checks, ok_status(); };
            events.on_request = [this](RpcPeer&, RpcRequest request) {
                if (request.method == kHeld) return held.push_back(request.responder);
                request.responder.reply_ok(std::move(request.body));
            };
            server = std::make_unique<RpcServer>(loop, transport, std::move(events));
            REQUIRE(server->listen("host" + std::to_string(id) + ":1", Hello()).is_ok());
        }

        sim::SimLoop loop;
        DetourTransport transport;
        std::unique_ptr<RpcServer> server;
        int checks = 0;
        std::vector<Responder> held;
    };

    Path() {
        network.pads = true;
        network.origins[kCaller] = "10.0.0.1:5";
        network.inspect = [this](sim::ProcessId from, sim::ProcessId, const Frame& frame) {
            if (from != kCaller || frame.method != kPaddingMethod) return sim::Fate();
            const bool is_small = frame.body.size() <= PathMtu::kSmallSegmentBytes;
            ++(is_small ? small_paddings : large_paddings);
            return sim::Fate{!is_small && to_lose-- > 0};
        };
        caller.transport.learn("host2:1", Role::client);
        caller.transport.learn("host3:1", Role::client);
    }
    ~Path() { world.clear(); }

    void connect() {
        connector.start();
        for (int i = 0; i < 1'000 && !connector.is_up(); ++i) run_for(10 * kMillisecond);
        REQUIRE(connector.is_up());
    }
    void run_for(Nanos time) { world.run_until(world.now() + time); }
    bool carries_large_frames() {
        const auto is_ok = std::make_shared<bool>(false);
        connector.call(1, Bytes(5'000), {}, kSecond, [is_ok](const RpcReply& reply) {
            *is_ok = reply.status.is_ok();
        });
        run_for(kSecond);
        return *is_ok;
    }
    // A new black hole stalls a connection with full-size segments.
    bool has_small_segments() {
        network.lose_large_packets(kCaller, kServer);
        return carries_large_frames();
    }
    // Whether the server shows a black hole at any moment of this time.
    bool is_reported_within(Nanos time) {
        bool is_reported = false;
        for (; time > 0; time -= kSecond) {
            run_for(kSecond);
            is_reported |= !server.transport.black_holes().empty();
        }
        return is_reported;
    }

    sim::World world{1};
    sim::ClockSkew skew;
    sim::SimNetwork network{world};
    Hello own;
    int small_paddings = 0, large_paddings = 0, to_lose = 0;
    Host caller{*this, kCaller}, server{*this, kServer}, third{*this, kThird};
    Connector connector{caller.loop,
                        caller.transport,
                        Prng(1),
                        {.address = "host2:1", .hello = [this] { return own; }},
                        {}};
};

TEST_CASE("path MTU: a black hole is survived, confirmed, and forgotten after its repair") {
    Path path;
    SUBCASE("towards the server") { path.network.lose_large_packets(kCaller, kServer); }
    SUBCASE("from the server") { path.network.lose_large_packets(kServer, kCaller); }
    path.connect();
    CHECK(path.carries_large_frames());
    CHECK(!path.is_reported_within(10 * kSecond));
    path.run_for(10 * kSecond);
    for (int i = 0; i < 120; ++i, path.run_for(kSecond))
        REQUIRE(path.server.transport.black_holes() == Hosts{"10.0.0.1"});
    CHECK(path.small_paddings == 1);
    CHECK(path.large_paddings < 15);

    path.network.heal();
    path.run_for(PathMtu::kReportEvery + PathMtu::kReportKept + kSecond);
    CHECK(path.server.transport.black_holes().empty());
    CHECK(path.carries_large_frames());
    CHECK(!path.has_small_segments());
}

TEST_CASE("path MTU: a later connection across a black hole starts with small segments") {
    Path path;
    path.network.lose_large_packets(kCaller, kServer);
    path.connect();
    path.connector.reconnect();
    path.run_for(100 * kMillisecond);
    CHECK(path.small_paddings == 2);
    CHECK(path.large_paddings == 1);
    CHECK(path.carries_large_frames());
}

TEST_CASE("path MTU: probes end with the last connection") {
    Path path;
    path.network.lose_large_packets(kCaller, kServer);
    path.connect();
    path.connector.stop();
    path.run_for(kMinute);
    CHECK(path.large_paddings == 1);
}

TEST_CASE("path MTU: lost packets are not reported, and leave no small segments") {
    Path path;
    path.to_lose = PathMtu::kLossesToConfirm - 1;
    path.connect();
    CHECK(!path.is_reported_within(kMinute));
    CHECK(path.small_paddings == 1);
    CHECK(path.carries_large_frames());
    CHECK(!path.has_small_segments());
}

TEST_CASE("path MTU: the return to full-size segments waits for an open request") {
    Path path;
    Nanos takes = PathMtu::kIdlePatience;
    bool is_answered = true;
    SUBCASE("of a client") {}
    SUBCASE("but not for ever") { takes = kMinute, is_answered = false; }
    SUBCASE("an administrator keeps the link") { takes = kMinute, path.own.role = Role::admin; }
    path.to_lose = 1;
    path.connect();
    std::optional<Status> outcome;
    path.connector.call(kHeld, {}, {}, 0, [&](const RpcReply& reply) { outcome = reply.status; });
    path.run_for(takes);
    path.server.held.at(0).reply_ok();
    path.run_for(kSecond);
    CHECK(outcome.value_or(Status(Errc::timeout)).is_ok() == is_answered);
    CHECK(path.has_small_segments() == (path.own.role == Role::admin));
}

TEST_CASE("path MTU: losses are not reported if small packets get lost between them") {
    Path path;
    path.to_lose = 1'000;
    path.connect();
    for (int round = 0; round < 10; ++round) {
        CHECK(!path.is_reported_within(6 * kSecond));
        path.network.block(kServer, kCaller);
        CHECK(!path.is_reported_within(6 * kSecond));
        path.network.heal();
    }
    CHECK(path.large_paddings > 2 * PathMtu::kLossesToConfirm);
}

TEST_CASE("path MTU: a slow link gets one padding") {
    Path path;
    path.network.slow(kCaller, kServer, 1'500 * kMillisecond);
    path.network.block(kCaller, kThird);
    path.connect();
    CHECK(!path.is_reported_within(kMinute));
    CHECK(path.large_paddings == 1);
    CHECK(path.small_paddings == 0);
}

TEST_CASE("path MTU: no relay is asked while the padding is on its way") {
    Path path;
    path.network.slow(kCaller, kServer, 400 * kMillisecond);
    path.connect();
    CHECK(path.third.checks == 0);
}

}  // namespace
}  // namespace lumeofs::path_test

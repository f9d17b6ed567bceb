// SPDX-License-Identifier: Apache-2.0
// How a link on a real socket moves its frames: with pauses, on workers and in batches.
#include <doctest/doctest.h>

#include <memory>
#include <string>

#include "common/base/prng.h"
#include "common/rpc/transfer_batches.h"
#include "common/wire/frame.h"
#include "tests/unit/common/rpc/rpc_fixture.h"

using namespace lumeofs;
using namespace lumeofs::rpctest;

// Both ends of one link, without a peer on it.
struct BareLink {
    BareLink(Kind kind, LinkEvents events, Role role = Role::metad)
        : server(kind, nullptr), client(kind, nullptr) {
        if (role == Role::chunkd && (kind == Kind::sealed || kind == Kind::sealed_plain)) {
            auto keys = cluster_keys();
            keys->own_ticket = [](const std::string& address, const Hello& own) {
                auth::Pass pass = cluster_keys()->pass_for(address, own).value();
                pass.role = Role::chunkd;
                return pass;
            };
            client.use_keys(std::move(keys));
        }
        Count both;
        server.on([&] {
            auto listening = server.transport->listen(
                "127.0.0.1:0",
                [role] { return hello_of(role); },
                {},
                [&](std::shared_ptr<Link> link) {
                    from = std::move(link);
                    from->set_events({});
                    both.add();
                });
            REQUIRE(listening.is_ok());
            listener = std::move(listening).value();
        });
        client.on([&] {
            client.transport->connect(listener->address(),
                                      hello_of(Role::client),
                                      client.loop.now() + 20 * kSecond,
                                      [&](Result<std::shared_ptr<Link>> link) {
                                          REQUIRE(link.is_ok());
                                          to = std::move(link).value();
                                          to->set_events(std::move(events));
                                          both.add();
                                      });
        });
        REQUIRE(both.reaches(2));
        server.on([] {});
        client.on([] {});
    }
    ~BareLink() {
        client.on([this] {
            to.reset();
            client.transport.reset();
        });
        server.on([this] {
            from.reset();
            listener.reset();
            server.transport.reset();
        });
    }

    Program server, client;
    std::unique_ptr<Listener> listener;
    std::shared_ptr<Link> from, to;
};

TEST_CASE("a paused link is not read, and who sends to it sees that it waits") {
    constexpr uint64_t kFrames = 600, kBytes = 64 << 10;
    for (Kind kind : {Kind::nng, Kind::plain}) {
        CAPTURE(name_of(kind));
        uint64_t came = 0;
        Count all, waited;
        LinkEvents events;
        events.on_frame = [&](const Frame& frame) {
            CHECK(frame.request_id == came);
            if (++came == kFrames) all.add();
        };
        BareLink link(kind, std::move(events));
        link.client.on([&] { link.to->pause(true); });
        link.server.on([&] {
            for (uint64_t i = 0; i < kFrames; ++i) {
                Frame frame;
                frame.request_id = i;
                frame.payload = Buffer::allocate(kBytes);
                CHECK(link.from->send(std::move(frame)));
            }
        });
        link.client.on([&] { link.client.loop.after(200 * kMillisecond, [&] { waited.add(); }); });
        REQUIRE(waited.reaches(1));
        link.server.on([&] {
            CHECK(link.from->waiting() > 0);
            CHECK(link.from->taken() < kFrames * kBytes);
        });
        link.client.on([&] {
            CHECK(came < 10);
            link.to->pause(false);
        });
        REQUIRE(all.reaches(1));
        link.client.on([&] { CHECK(link.to->received() > kFrames * kBytes); });
    }
}

TEST_CASE("small and bulk frames keep their order and bytes, in both directions at once") {
    constexpr uint64_t kFrames = 150;
    Buffer bytes = Buffer::allocate(3 << 20);
    Prng prng(1);
    for (uint8_t& byte : bytes.mutable_view()) byte = static_cast<uint8_t>(prng.next());
    const auto payload_of = [&](uint64_t number) {
        Prng dice(number);
        return bytes.slice(dice.below(1 << 20), dice.below(dice.chance(1, 3) ? 1 << 20 : 5'000));
    };
    for (Kind kind : {Kind::nng, Kind::sealed, Kind::sealed_plain}) {
        CAPTURE(name_of(kind));
        Count all;
        const auto expect = [&] {
            LinkEvents events;
            events.on_frame = [&, next = uint64_t{0}](const Frame& frame) mutable {
                const Buffer& payload = frame.payload;
                const bool is_summed =
                    payload.precomputed_checksums().size() == payload.size() / Buffer::kAlignment;
                const bool is_right = as_text(payload.view()) == as_text(payload_of(next).view());
                if (frame.request_id == next++ && is_right &&
                    (is_summed || payload.size() < Buffer::kBulkBytes))
                    all.add();
            };
            return events;
        };
        BareLink link(kind, expect());
        link.server.on([&] { link.from->set_events(expect()); });
        for (uint64_t number = 0; number < kFrames; ++number) {
            Frame frame;
            frame.request_id = number;
            frame.payload = payload_of(number);
            link.server.on([&] { CHECK(link.from->send(frame)); });
            link.client.on([&] { CHECK(link.to->send(frame)); });
        }
        CHECK(all.reaches(2 * kFrames));
    }
}

TEST_CASE("a link that ends while workers move its data tells its owner once") {
    const Buffer bytes = Buffer::copy_of(Bytes(1 << 20));
    for (int round = 0; round < 20; ++round) {
        Count came, closed;
        const LinkEvents events{[&](const Frame&) { came.add(); },
                                [&](const Status&) { closed.add(); }};
        {
            BareLink link(Kind::sealed, events);
            link.server.on([&] {
                link.from->set_events(events);
                for (int i = 0; i < 16; ++i) CHECK(link.from->send({.body = {}, .payload = bytes}));
            });
            REQUIRE(came.reaches(round % 3));
            if (round % 2 == 0) link.server.on([&] { link.from->close(); });
            if (round % 2 != 0) link.client.on([&] { link.to->close(); });
            REQUIRE(closed.reaches(2));
        }
        CHECK(closed.get() == 2);
    }
}

TEST_CASE("few calls to a chunkd leave at once; more leave in a batch, or before a close") {
    constexpr uint64_t kCalls = 2 * TransferBatches::kCallsOnLoopMax;
    Role role = Role::chunkd;
    bool closes = false;
    SUBCASE("open") {}
    SUBCASE("closed") { closes = true; }
    SUBCASE("a metad gets each at once") { role = Role::metad; }
    Count came, closed;
    BareLink link(Kind::nng, {}, role);
    link.server.on([&] {
        link.from->set_events(
            {[&](const Frame&) { came.add(); }, [&](const Status&) { closed.add(); }});
    });
    link.client.on([&] {
        for (uint64_t number = 1; number <= kCalls; ++number) {
            link.to->send({.kind = FrameKind::request, .body = {}, .payload = {}});
            const bool waits = role == Role::chunkd && number > TransferBatches::kCallsOnLoopMax;
            CHECK((link.to->waiting() > 0) == waits);
        }
        if (closes) link.to->close();
    });
    CHECK(came.reaches(kCalls));
    CHECK(closed.reaches(closes ? 1 : 0));
}

TEST_CASE("batched calls keep their order and bytes through pauses, and a close is noticed") {
    constexpr uint64_t kCalls = 4'000, kInFlight = 40;
    Buffer bytes = Buffer::allocate(1 << 20);
    Prng prng(2);
    for (uint8_t& byte : bytes.mutable_view()) byte = static_cast<uint8_t>(prng.next());
    const auto payload_of = [&](uint64_t number) {
        Prng dice(number);
        return bytes.slice(dice.below(1 << 19), dice.below(dice.chance(1, 200) ? 1 << 19 : 5'000));
    };
    for (Kind kind : {Kind::nng, Kind::plain, Kind::sealed, Kind::sealed_plain}) {
        CAPTURE(name_of(kind));
        Count right, closed;
        uint64_t sent = 0, answered = 0;
        BareLink link(kind, {}, Role::chunkd);
        const auto ask = [&] {
            link.to->send(
                {.kind = FrameKind::request, .request_id = sent++, .body = {}, .payload = {}});
        };
        const auto answer = [&](Frame frame) {
            if (frame.request_id % 100 == 0) {
                link.from->pause(true);
                link.server.loop.after(kMillisecond, [&] {
                    if (link.from) link.from->pause(false);
                });
            }
            frame.kind = FrameKind::reply;
            frame.payload = payload_of(frame.request_id);
            link.from->send(std::move(frame));
        };
        const auto check = [&](const Frame& frame) {
            const bool is_same =
                as_text(frame.payload.view()) == as_text(payload_of(answered).view());
            if (frame.request_id == answered++ && is_same) right.add();
            if (sent < kCalls + kInFlight) ask();
            if (answered == kCalls) link.to->close();
        };
        link.server.on([&] {
            link.from->set_events({answer, [&](const Status&) { closed.add(); }});
        });
        link.client.on([&] {
            link.to->set_events({check, [&](const Status&) { closed.add(); }});
            while (sent < kInFlight) ask();
        });
        CHECK(right.reaches(kCalls));
        CHECK(closed.reaches(2));
        link.server.on([&] { link.from.reset(); });
    }
}

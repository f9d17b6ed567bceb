// SPDX-License-Identifier: Apache-2.0
// One key cannot take a daemon's memory or its connections, and the others do not feel it [101].
#include "common/rpc/allowance.h"

#include "tests/unit/common/rpc/rpc_fixture.h"

namespace lumeofs::rpctest {
namespace {

constexpr uint16_t kKept = 1, kAnswered = 2;

// Its server keeps requests of one method unanswered.
struct Keeper : Pair {
    explicit Keeper(Kind k = Kind::sealed) : Pair(k) {
        RpcServerEvents events = echo(nullptr, &gone);
        events.on_request = [this](RpcPeer&, const RpcRequest& request) {
            if (request.method == kAnswered) return request.responder.reply_ok();
            kept.push_back(request.responder);
            came.add();
        };
        serve(std::move(events));
    }
    ~Keeper() {
        client.on([this] { links.clear(); });
        server.on([this] { kept.clear(); });
        end();
    }
    Status connect_as(uint64_t key) {
        Hello hello = hello_of(Role::client, 0);
        hello.login = {1, key};
        const auth::Token token = cluster_keys()->token_for(Role::client, {}, key);
        if (kind == Kind::sealed)
            client.on(
                [&] { client.use_keys(std::make_shared<auth::TokenKeys>(auth::Tokens{token})); });
        return connect(hello);
    }
    Errc answer_for(uint64_t key) {
        REQUIRE(connect_as(key).is_ok());
        return ask(kAnswered, {}).status.code();
    }
    // A frame that was counted on its way in still counts on arrival, so the last one can be
    // refused until the next count. Clients repeat such a request.
    void send_large() {
        peer->call(kKept, {}, large, 0, [this](const RpcReply& reply) {
            if (reply.status.code() == Errc::busy) send_large();
        });
    }

    Count came, gone;
    std::vector<Responder> kept;
    std::vector<std::shared_ptr<Link>> links;
    const Buffer large = Buffer::copy_of(Bytes(kMaxPayloadBytes));
};

TEST_CASE_FIXTURE(Keeper, "requests count against their key, also when their connection is gone") {
    for (int n = 1; n <= static_cast<int>(Allowance::kBytesMax / large.size()); ++n) {
        REQUIRE(connect_as(17).is_ok());
        client.on([&] { send_large(); });
        REQUIRE(came.reaches(n));
    }
    CHECK(answer_for(17) == Errc::busy);
    CHECK(answer_for(18) == Errc::ok);
    server.on([&] { kept.clear(); });
    CHECK(answer_for(17) == Errc::ok);
}

TEST_CASE_FIXTURE(Keeper, "a key that reads no answers loses connections") {
    constexpr int kLinks = 8, kRequests = 12;  // 768 MiB
    REQUIRE(connect_as(17).is_ok());
    const auto ask_and_sleep = [&](const Result<std::shared_ptr<Link>>& link) {
        links.emplace_back(*link)->pause(true);
        for (uint64_t id = 1; id <= kRequests; ++id)
            links.back()->send({FrameKind::request, kKept, 0, id, 0, {}, {}});
    };
    client.on([&] {
        for (int n = 0; n < kLinks; ++n) {
            client.transport->connect(
                listening, hello_of(Role::client, 0), client.loop.now() + kMinute, ask_and_sleep);
        }
    });
    REQUIRE(came.reaches(kLinks * kRequests));
    server.on([&] {
        for (const Responder& responder : kept) responder.reply_ok({}, large);
    });
    CHECK(gone.reaches(2));
    CHECK(ask(kAnswered, {}).status.code() == Errc::busy);  // the small one is still there
    CHECK(answer_for(18) == Errc::ok);
}

TEST_CASE("a key has a quarter of all connections") {
    Keeper pair(Kind::inproc);
    std::vector<std::shared_ptr<RpcPeer>> peers;
    while (peers.size() < Allowance::kConnectionsMax) {
        REQUIRE(pair.connect_as(17).is_ok());
        peers.push_back(pair.peer);
    }
    CHECK(pair.connect_as(17).code() == Errc::busy);
    CHECK(pair.answer_for(18) == Errc::ok);
    pair.client.on([&] { peers.clear(); });
    REQUIRE(pair.gone.reaches(1));
    CHECK(pair.answer_for(17) == Errc::ok);
}

}  // namespace
}  // namespace lumeofs::rpctest

// SPDX-License-Identifier: Apache-2.0
// Connections with keys on real sockets: a proxy that meddles, a third that passes on, a crowd.
#include <poll.h>

#include <atomic>
#include <deque>
#include <set>
#include <thread>

#include "common/env/daemon.h"
#include "common/rpc/conversation.h"
#include "common/rpc/detour.h"
#include "common/rpc/doorway.h"
#include "tests/unit/common/rpc/meddler.h"
#include "tests/unit/common/rpc/raw_client.h"
#include "tests/unit/common/rpc/rpc_fixture.h"

namespace lumeofs::rpctest {
namespace {

// Passes one connection at a time on to `target`, and ends it when nothing moves.
class Proxy {
public:
    explicit Proxy(const std::string& target) {
        sockaddr_in at{AF_INET, 0, {htonl(INADDR_LOOPBACK)}, {}};
        socklen_t length = sizeof at;
        REQUIRE(bind(fd_, reinterpret_cast<sockaddr*>(&at), length) == 0);
        REQUIRE(listen(fd_, 16) == 0);
        REQUIRE(getsockname(fd_, reinterpret_cast<sockaddr*>(&at), &length) == 0);
        address = "127.0.0.1:" + std::to_string(ntohs(at.sin_port));
        thread_ = std::thread([this, target] {
            for (int near = 0; (near = accept(fd_, nullptr, nullptr)) >= 0; close(near))
                pass_on(near, RawClient(target).fd());
        });
    }
    ~Proxy() {
        shutdown(fd_, SHUT_RDWR);
        thread_.join();
        close(fd_);
    }

    std::string address;
    std::atomic<bool> meddles = true;

private:
    void pass_on(int near, int far) {
        pollfd ends[] = {{near, POLLIN, 0}, {far, POLLIN, 0}};
        while (poll(ends, 2, meddles ? 10 : 20'000) > 0) {
            const size_t from = ends[0].revents != 0 ? 0 : 1;
            Bytes bytes(1 << 16);
            const ssize_t count = recv(ends[from].fd, bytes.data(), bytes.size(), 0);
            if (count <= 0) return;
            bytes.resize(static_cast<size_t>(count));
            if (meddles) bytes = meddler_.pass(std::move(bytes));
            if (send(ends[1 - from].fd, bytes.data(), bytes.size(), MSG_NOSIGNAL) < 0) return;
        }
    }

    const int fd_ = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    Meddler meddler_{1};
    std::thread thread_;
};

TEST_CASE("I24: through a proxy that meddles, only what was sent arrives") {
    Pair pair(Kind::sealed);
    std::set<uint64_t> heard;
    int wrong = 0, answered = 0;
    RpcServerEvents events;
    events.on_request = [&](RpcPeer&, const RpcRequest& request) {
        Frame frame = numbered_frame(request.method, 0);
        frame.body = request.body;
        frame.payload = request.payload;
        wrong += heard.insert(request.method).second && is_numbered_frame(frame, request.method, 0)
                     ? 0
                     : 1;
        request.responder.reply_ok(request.body, request.payload);
    };
    pair.serve(std::move(events));
    Proxy proxy(pair.listening);
    pair.listening = proxy.address;
    for (uint16_t connection = 0; connection <= 1'000; ++connection) {
        pair.client.on([&] { pair.peer.reset(); });
        proxy.meddles = connection < 1'000;
        Frame frame = numbered_frame(connection, 0);
        RpcReply reply{pair.connect(), {}, {}};
        if (reply.status.is_ok()) reply = pair.ask(connection, frame.body, frame.payload);
        if (connection == 1'000) CHECK(reply.status.is_ok());
        if (!reply.status.is_ok()) continue;
        frame.body = reply.body;
        frame.payload = reply.payload;
        CHECK(is_numbered_frame(frame, connection, 0));
        ++answered;
    }
    pair.end();
    CHECK(wrong == 0);
    CHECK(answered > 20);
    CHECK(answered < 700);
}

TEST_CASE("keys that are optional fall back to a listener that takes none; others never") {
    Pair pair(Kind::nng);
    const auto keys = cluster_keys();
    pair.client.use_keys(keys);
    pair.serve(echo());
    CHECK(pair.connect().code() == Errc::nosys);
    keys->optional = true;
    REQUIRE(pair.connect().is_ok());
    CHECK(as_text(pair.ask(1, bytes_of("clear")).body) == "clear");
}

TEST_CASE("a refusal in clear arrives, although the ClientHello was not wanted") {
    Pair pair(Kind::sealed);
    pair.client.use_keys(cluster_keys(2));
    pair.serve(echo());
    for (int i = 0; i < 50; ++i) CHECK(pair.connect().text().ends_with("does not know our key"));
}

TEST_CASE("strangers who say nothing keep nobody out [94]") {
    raise_file_limit();
    Pair pair(Kind::sealed);
    pair.serve(echo());
    std::deque<RawClient> crowd;
    for (size_t i = 0; i < Doorway::kMaxWaiting + 10; ++i) {
        crowd.emplace_back(pair.listening);
        if (i % 100 == 0) REQUIRE(pair.connect().is_ok());  // the backlog is short
    }
    const Nanos began = pair.client.loop.now();
    REQUIRE(pair.connect().is_ok());
    CHECK(crowd[9].is_ended());
    CHECK(pair.client.loop.now() - began < kHandshakeTimeout / 2);
}

// With its ClientHello.
Bytes true_hello() {
    Conversation real(hello_of(Role::client, 0),
                      *cluster_keys()->pass_for("", hello_of(Role::client, 0)));
    View pieces[FrameWriter::kMaxPieces];
    real.gather(pieces);
    return Bytes(pieces[0].begin(), pieces[0].end());
}

TEST_CASE("nor do those who begin a handshake and stop [94]") {
    Pair pair(Kind::sealed);
    pair.serve(echo());
    std::deque<RawClient> crowd;
    for (size_t i = 0; i < Doorway::kMaxHandshakes; ++i) {
        crowd.emplace_back(pair.listening).say(true_hello());
        REQUIRE(crowd.back().hear(1) == Bytes{0x16});  // a record of the handshake
    }
    const Nanos began = pair.client.loop.now();
    CHECK(pair.connect().is_ok());
    CHECK(crowd.front().is_ended());
    CHECK(pair.client.loop.now() - began < kHandshakeTimeout / 4);
}

TEST_CASE("1,024 hellos at once hold up no question and no login [94]") {
    raise_file_limit();
    for (const bool are_replayed : {true, false}) {
        Pair pair(Kind::sealed);
#if defined(__SANITIZE_THREAD__) || defined(__SANITIZE_ADDRESS__)
        // Instrumented code takes longer than the usual timeout for so many handshakes.
        pair.server.on([&] {
            pair.server.transport = std::make_unique<NngTransport>(pair.server.loop, kMinute);
            pair.server.use_keys(cluster_keys());
        });
#endif
        pair.serve(echo());
        std::vector<Bytes> hellos(Doorway::kMaxWaiting, true_hello());
        if (!are_replayed) std::ranges::generate(hellos, true_hello);
        std::deque<RawClient> crowd;
        while (crowd.size() < hellos.size()) {
            if (crowd.size() % 100 == 0) REQUIRE(pair.connect().is_ok());  // the backlog is short
            crowd.emplace_back(pair.listening, "127.0.0.2");
        }
        const Loop& clock = pair.client.loop;
        const Nanos began = clock.now();
        Count go;
        std::thread shouts([&] {
            for (size_t i = 0; i < crowd.size(); ++i) crowd[i].say(hellos[i]);
            go.add();
        });
        Nanos longest = 0, login = 0;
        size_t questions = 0;
        for (; login == 0 || (!crowd.back().has_something() && clock.now() - began < kMinute);
             ++questions) {
            const bool logs_in = login == 0 && go.get() == 1;
            const Nanos asked = clock.now();
            CHECK((logs_in ? pair.connect() : pair.ask(1, {}).status).is_ok());
            Nanos& worst = logs_in ? login : longest;
            worst = std::max(worst, clock.now() - asked);
        }
        shouts.join();
        const Nanos whole = clock.now() - began;
        if (!are_replayed) CHECK(std::max(longest, login) < whole / 3);
        fmt::print("{} hellos, over in {} ms: the slowest of {} questions {} us, a login {} us\n",
                   are_replayed ? "replayed" : "fresh",
                   whole / kMillisecond,
                   questions,
                   longest / kMicrosecond,
                   login / kMicrosecond);
        const auto is_shaking = [](RawClient& one) { return one.hear(1) == Bytes{0x16}; };
        const auto shaking = std::ranges::count_if(crowd, is_shaking);
        CHECK((are_replayed ? shaking == 1 : shaking > 1'000));
    }
}

TEST_CASE("turns have half of the loop, a slice in a row, and go round the hosts") {
    constexpr Nanos kTurn = 200 * kMicrosecond;
    Doorway doorway;
    Nanos time = kSecond;
    std::vector<uint64_t> order;
    for (uint64_t number = 0; number < 1'000; ++number) {
        doorway.enter(number, number == 999 ? "honest" : "greedy", [] {});
        if (number == 998) doorway.begin_handshake(number, number);
        doorway.await_turn(number, [&, number] { time += kTurn, order.push_back(number); });
    }
    doorway.leave(500);
    const auto now = [&time] { return time; };
    for (std::optional<Nanos> rest = 0; rest;) {
        const Nanos began = time += *rest;
        rest = doorway.give_turns(now, true);
        CHECK(time - began <= Doorway::kSlice + kTurn);
        CHECK(!doorway.give_turns(now, false));
    }
    REQUIRE(order.size() == 999);
    CHECK(std::vector(order.begin(), order.begin() + 4) == std::vector<uint64_t>{998, 0, 999, 1});
    CHECK(time - kSecond >= 2 * 997 * kTurn);
}

TEST_CASE("the host with the most handshakes gives its oldest up") {
    Doorway doorway;
    std::vector<uint64_t> gone;
    for (uint64_t number = 0; number < Doorway::kMaxHandshakes + 2; ++number) {
        doorway.enter(
            number, number < 5 ? "honest" : "greedy", [&gone, number] { gone.push_back(number); });
        doorway.begin_handshake(number, number);
    }
    CHECK(gone == std::vector<uint64_t>{5, 6});
}

// Its dials of one address get no answer.
struct CutOff final : Transport {
    CutOff(Loop& own_loop, std::unique_ptr<Transport> real, std::string address)
        : loop(own_loop), wires(std::move(real)), cut(std::move(address)) {}
    void connect(const std::string& address,
                 const Hello& hello,
                 Nanos deadline,
                 Tunnels::Done done) override {
        if (address != cut) return wires->connect(address, hello, deadline, std::move(done));
        loop.after(deadline - loop.now(), [done] { done(Status(Errc::timeout)); });
    }
    Result<std::unique_ptr<Listener>> listen(const std::string&,
                                             std::function<Hello()>,
                                             std::function<Status(const Hello&)>,
                                             std::function<void(std::shared_ptr<Link>)>) override {
        return Status(Errc::nosys);
    }
    Tunnels* tunnels() override { return wires->tunnels(); }

    Loop& loop;
    const std::unique_ptr<Transport> wires;
    const std::string cut;
};

void take_detours(Program& program, const std::string& cut = "") {
    program.on([&] {
        std::unique_ptr<Transport> wires = std::move(program.transport);
        if (!cut.empty()) wires = std::make_unique<CutOff>(program.loop, std::move(wires), cut);
        program.transport =
            std::make_unique<DetourTransport>(program.loop, std::move(wires), Prng(1));
    });
}

TEST_CASE("a third passes a login on, with nothing of the asker's [93]") {
    // `far` is a chunkd that the third calls. `near` is the third, a chunkd too, and the asker.
    Pair far(Kind::nng), near(Kind::nng);
    const auto keys_of = [](Role role, uint64_t node) {
        return std::make_shared<auth::TokenKeys>(
            auth::Tokens{cluster_keys()->token_for(role, NodeId{node}, node)}, NodeId{node});
    };
    const auto ticket = [](uint64_t chunkd, Hello caller, uint64_t credential) {
        caller.login.credential = credential;
        return cluster_keys()->ticket_for({NodeId{chunkd}, chunkd, 1}, caller);
    };
    const Hello asker = hello_of(Role::client, 0), third = hello_of(Role::chunkd, 102);
    const auto of_third = keys_of(Role::chunkd, 102), of_asker = keys_of(Role::client, 0);
    far.server.use_keys(keys_of(Role::chunkd, 101));
    near.server.use_keys(of_third);
    near.client.use_keys(of_asker);
    RpcServerEvents events;
    events.on_request = [](RpcPeer& peer, const RpcRequest& request) {
        request.responder.reply_ok(auth::packed(peer.hello().login.credential), request.payload);
    };
    far.serve(std::move(events), hello_of(Role::chunkd, 101));
    take_detours(near.server);
    take_detours(near.client, far.listening);
    near.serve(echo(), third);
    of_third->keep_ticket(far.listening, ticket(101, third, 102));
    of_asker->keep_ticket(near.listening, ticket(102, asker, 17));
    Count met;
    near.server.on([&] {
        near.server.transport->connect(
            far.listening, third, near.server.loop.now() + 20 * kSecond, [&](const auto& link) {
                met.add(link ? 1 : 0);
            });
    });
    REQUIRE(met.reaches(1));
    REQUIRE(near.connect().is_ok());
    std::shared_ptr<RpcPeer> with_third = near.peer;
    near.listening = far.listening;

    near.client.on([&] { of_asker->keep_ticket(far.listening, ticket(101, asker, 17)); });
    REQUIRE(near.connect().is_ok());
    Bytes payload(kMaxPayloadBytes);
    std::ranges::generate(payload, [dice = Prng(1)]() mutable { return uint8_t(dice.next()); });
    for (int i = 0; i < 3; ++i) {
        const RpcReply reply = near.ask(1, {}, Buffer::copy_of(payload));
        REQUIRE(reply.status.is_ok());
        CHECK(get_le<uint64_t>(reply.body.data()) == 17);
        CHECK(std::ranges::equal(reply.payload.view(), payload));
    }
    far.end();
    CHECK(near.ask(1, {}).status.code() == Errc::disconnected);
    near.client.on([&] { with_third.reset(); });
}

}  // namespace
}  // namespace lumeofs::rpctest

// SPDX-License-Identifier: Apache-2.0
// Only a real socket has these: strangers, slow and half-closed peers, refusals, restarts.
#include "common/rpc/nng_transport.h"

#include <arpa/inet.h>
#include <doctest/doctest.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <sys/socket.h>
#include <unistd.h>

#include <algorithm>
#include <cstring>
#include <future>
#include <set>
#include <thread>
#include <vector>

#include "common/rpc/connector.h"
#include "common/rpc/padding.h"
#include "common/wire/frame.h"
#include "tests/unit/common/rpc/raw_client.h"
#include "tests/unit/common/rpc/rpc_fixture.h"

using namespace lumeofs;
using namespace lumeofs::rpctest;

namespace {

// The lines of the log while it lives.
struct Lines {
    Lines() {
        set_log_hook([this](LogLevel level, std::string_view line) {
            if (level >= LogLevel::warn) lines.emplace_back(line);
        });
    }
    ~Lines() { set_log_hook({}); }
    bool has(std::string_view part) const {
        for (auto& line : lines) {
            if (line.find(part) != std::string::npos) return true;
        }
        return false;
    }
    std::vector<std::string> lines;
};

void check_alive(Pair& pair) {
    pair.client.on([&] { pair.peer.reset(); });
    REQUIRE(pair.connect().is_ok());
    CHECK(as_text(pair.ask(1, bytes_of("alive")).body) == "alive");
}

}  // namespace

TEST_CASE("a connection whose padding gets no answer gives way to one with small segments") {
    const int door = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    sockaddr_in address{AF_INET, 0, {htonl(INADDR_LOOPBACK)}, {}};
    socklen_t size = sizeof address;
    const timeval limit{20, 0};
    setsockopt(door, SOL_SOCKET, SO_RCVTIMEO, &limit, sizeof limit);
    REQUIRE(bind(door, reinterpret_cast<sockaddr*>(&address), size) == 0);
    REQUIRE(listen(door, 2) == 0);
    REQUIRE(getsockname(door, reinterpret_cast<sockaddr*>(&address), &size) == 0);
    int callers[2] = {-1, -1}, segment_bytes[2] = {};
    int64_t padding_bytes = 0;
    std::jthread server([&] {
        for (const int i : {0, 1}) {
            callers[i] = accept4(door, nullptr, nullptr, SOCK_CLOEXEC);
            socklen_t room = sizeof(int);
            getsockopt(callers[i], IPPROTO_TCP, TCP_MAXSEG, &segment_bytes[i], &room);
            send(callers[i],
                 encode_hello(hello_of(Role::metad)).data(),
                 kMaxHelloBytes,
                 MSG_NOSIGNAL);
        }
        Bytes heard(kMaxHelloBytes + kFrameHeaderBytes);
        recv(callers[1], heard.data(), heard.size(), MSG_WAITALL);
        const auto padding = decode_frame_header(View(heard).subspan(kMaxHelloBytes));
        padding_bytes = padding.is_ok() ? padding->body_bytes : 0;
        const auto answer =
            encode_frame_header({.method = kPaddingMethod, .body = {}, .payload = {}});
        send(callers[1], answer.data(), answer.size(), MSG_NOSIGNAL);
    });
    Lines lines;
    Pair pair(Kind::nng);
    pair.listening = "127.0.0.1:" + std::to_string(ntohs(address.sin_port));
    CHECK(pair.connect().is_ok());
    server.join();
    pair.end();
    CHECK(segment_bytes[0] > 1500);
    CHECK(segment_bytes[1] <= 1024);
    CHECK(padding_bytes == segment_bytes[1]);
    CHECK(!lines.has("check the MTU"));  // one loss confirms nothing
    for (const int fd : {door, callers[0], callers[1]}) close(fd);
}

TEST_CASE("strangers are turned away with a line in the log, at once") {
    Pair pair(Kind::nng);
    Count peers;
    Lines lines;
    pair.serve(echo(&peers));
    {
        RawClient http(pair.listening);
        http.say(as_view("GET / HTTP/1.1\r\n\r\n"));
        CHECK(http.is_ended());
    }
    {
        RawClient zeros(pair.listening);
        zeros.say(Bytes(100'000));
        CHECK(zeros.is_ended());
    }
    {
        RawClient silent(pair.listening);
        silent.no_more();
        CHECK(silent.is_ended());
    }
    {
        HelloBytes hello = encode_hello(hello_of(Role::client));
        hello[50] ^= 1;
        RawClient damaged(pair.listening);
        damaged.say(hello);
        CHECK(damaged.is_ended());
    }
    check_alive(pair);
    CHECK(peers.get() == 1);
    pair.end();
    CHECK(lines.has("does not speak LumeoFS: its first bytes are 'GET / HT'"));
    CHECK(lines.lines.size() <= 4);
}

TEST_CASE("both ends give up an idle or stuck connection after 30 s") {
    Pair pair(Kind::nng);
    Count peers;
    pair.serve(echo(&peers));
    check_alive(pair);
    std::set<bool> ends;
    for (int fd = 0; fd < 1024; ++fd) {
        const auto has_port = [&](auto get_name) {
            sockaddr_in address{};
            socklen_t size = sizeof address;
            return get_name(fd, reinterpret_cast<sockaddr*>(&address), &size) == 0 &&
                   pair.listening.ends_with(":" + std::to_string(ntohs(address.sin_port)));
        };
        const auto get = [fd](int level, int option) {
            int value = 0;
            socklen_t size = sizeof value;
            REQUIRE(getsockopt(fd, level, option, &value, &size) == 0);
            return value;
        };
        const bool is_dialler = has_port(getpeername);
        if (!is_dialler && (!has_port(getsockname) || get(SOL_SOCKET, SO_ACCEPTCONN) != 0))
            continue;
        ends.insert(is_dialler);
        CHECK(get(SOL_SOCKET, SO_KEEPALIVE) == 1);
        CHECK(get(IPPROTO_TCP, TCP_USER_TIMEOUT) == 30'000);
        CHECK(get(IPPROTO_TCP, TCP_KEEPIDLE) + 3 * get(IPPROTO_TCP, TCP_KEEPINTVL) == 30);
    }
    CHECK(ends.size() == 2);
    pair.end();
}

TEST_CASE("garbage after a good hello ends the connection") {
    Pair pair(Kind::nng);
    Count peers;
    Count gone;
    pair.serve(echo(&peers, &gone));
    Frame frame;
    frame.kind = FrameKind::request;
    frame.body = bytes_of("body");
    auto oversized = encode_frame_header(frame);
    put_le<uint32_t>(&oversized[16], kMaxPayloadBytes + 1);
    auto damaged = encode_frame_header(frame);
    damaged[24] ^= 1;
    Bytes damaged_frame(damaged.size() + frame.body.size());
    std::memcpy(damaged_frame.data(), damaged.data(), damaged.size());
    std::memcpy(damaged_frame.data() + damaged.size(), frame.body.data(), frame.body.size());
    int expected = 0;
    for (const Bytes& bytes :
         {Bytes(1000, 'x'), Bytes(oversized.begin(), oversized.end()), damaged_frame}) {
        RawClient raw(pair.listening);
        CHECK(raw.introduce(hello_of(Role::client)).refusal == Errc::ok);
        raw.say(bytes);
        CHECK(raw.is_ended());
        CHECK(gone.reaches(++expected));
    }
    check_alive(pair);
    pair.end();
}

TEST_CASE("a burst between servers leaves together, also if the link is closed behind it") {
    Role role = Role::chunkd;
    bool closes = false;
    SUBCASE("a chunkd") {}
    SUBCASE("a chunkd whose link is closed") { closes = true; }
    SUBCASE("a client gets each frame at once") { role = Role::client; }
    Pair pair(Kind::nng);
    RawClient* listener = nullptr;
    std::promise<bool> left_early;
    RpcServerEvents events;
    events.on_request = [&](RpcPeer& peer, const RpcRequest&) {
        for (uint16_t method = 1; method <= 5; ++method) peer.push(method, {});
        listener->hear(2 * kFrameHeaderBytes);
        left_early.set_value(listener->has_something());
        if (closes) peer.close();
    };
    pair.serve(std::move(events));
    RawClient raw(pair.listening);
    listener = &raw;
    CHECK(raw.introduce(hello_of(role)).refusal == Errc::ok);
    Frame frame;
    frame.kind = FrameKind::request;
    frame.request_id = 1;
    const auto request = encode_frame_header(frame);
    raw.say({request.data(), request.size()});
    CHECK(left_early.get_future().get() == (role == Role::client));
    for (uint16_t method = 3; method <= 5; ++method) {
        const auto header = decode_frame_header(raw.hear(kFrameHeaderBytes));
        REQUIRE(header.is_ok());
        CHECK(header->frame.method == method);
    }
    pair.end();
}

TEST_CASE("answers that are held leave when they are let go, in order") {
    Pair pair(Kind::nng);
    RawClient* listener = nullptr;
    std::vector<Responder> waiting;
    bool left_early = true;
    RpcServerEvents events;
    events.on_request = [&](RpcPeer&, const RpcRequest& request) {
        waiting.push_back(request.responder);
        if (waiting.size() < 2) return;
        pair.server.transport->hold_sends(true);
        for (const Responder& responder : waiting) responder.reply_ok(bytes_of("answer"));
        left_early = listener->has_something();
        pair.server.transport->hold_sends(false);
    };
    pair.serve(std::move(events));
    RawClient raw(pair.listening);
    listener = &raw;
    CHECK(raw.introduce(hello_of(Role::client)).refusal == Errc::ok);
    for (uint64_t id : {7u, 8u}) {
        Frame frame;
        frame.kind = FrameKind::request;
        frame.request_id = id;
        const auto header = encode_frame_header(frame);
        raw.say({header.data(), header.size()});
    }
    for (uint64_t id : {7u, 8u}) {
        const Bytes header = raw.hear(kFrameHeaderBytes);
        REQUIRE(header.size() == kFrameHeaderBytes);
        const auto head = decode_frame_header(header);
        REQUIRE(head.is_ok());
        CHECK(head->frame.request_id == id);
        CHECK(as_text(raw.hear(head->body_bytes)) == "answer");
    }
    pair.end();  // its loop's last word on left_early
    CHECK_FALSE(left_early);
}

TEST_CASE("a wrong cluster is refused on both sides, with both names") {
    Pair pair(Kind::nng);
    Lines lines;
    pair.serve(echo());
    Status status = pair.connect(hello_of(Role::client, 5, 78));
    CHECK(status.code() == Errc::config);
    CHECK(std::string(status.text()).find("wrong cluster") == 0);
    CHECK(pair.connect(hello_of(Role::client, 5, 0)).is_ok());  // "tell me yours"
    pair.client.on([&] { CHECK(pair.peer->hello().cluster_id_high == 77); });
    pair.end();
    CHECK(lines.has("wrong cluster: it is client 5 of cluster 000000000000004e"));
}

TEST_CASE("a dialler logs a lasting failure once, and again after a success") {
    Pair pair(Kind::nng);
    Lines lines;
    pair.serve(echo());
    for (int round = 0; round < 2; ++round) {
        for (int i = 0; i < 3; ++i) CHECK(!pair.connect(hello_of(Role::client, 5, 78)).is_ok());
        check_alive(pair);
    }
    pair.end();
    const auto is_of_dialler = [](const auto& line) { return line.starts_with("connection to"); };
    CHECK(std::ranges::count_if(lines.lines, is_of_dialler) == 2);
}

TEST_CASE("another revision and the server's own refusal reach the dialler") {
    Pair pair(Kind::nng);
    RpcServerEvents events = echo();
    events.check = [](const Hello& hello) {
        return hello.role == Role::admin ? Status(Errc::fenced, "no") : ok_status();
    };
    pair.serve(std::move(events));
    CHECK(pair.connect(hello_of(Role::admin)).code() == Errc::fenced);
    Hello newer = hello_of(Role::client);
    newer.protocol_revision = kProtocolRevision + 1;  // and can still speak ours
    CHECK(pair.connect(newer).is_ok());
    newer.oldest_revision = newer.protocol_revision;
    CHECK(pair.connect(newer).code() == Errc::protocol);
    check_alive(pair);
    pair.end();
}

TEST_CASE("a caller of 0.4.0 gets in, and an older one is refused with the remedy") {
    Pair pair(Kind::nng);
    Lines lines;
    pair.serve(echo());
    Hello hello = hello_of(Role::client);
    hello.protocol_revision = 1;
    RawClient older(pair.listening);
    CHECK(older.introduce(hello).refusal == Errc::protocol);
    CHECK(as_text(older.hear(400)).ends_with("upgrade that program to 0.4.0 or later"));

    hello.features = kPadding;
    RawClient previous(pair.listening);
    const HelloMessage answer = previous.introduce(hello);
    CHECK(answer.refusal == Errc::ok);
    CHECK(answer.hello.oldest_revision == 1);
    CHECK(answer.hello.features == kPadding);
    const Frame padding = padding_frame(kMaxPaddingBytes);
    previous.say(encode_frame_header(padding));
    previous.say(padding.body);
    const Bytes header = previous.hear(kFrameHeaderBytes);
    REQUIRE(header.size() == kFrameHeaderBytes);
    CHECK(get_le<uint16_t>(&header[4]) == 1);  // it reads no other revision
    CHECK(decode_frame_header(header)->frame.method == kPaddingMethod);
    pair.end();
    CHECK(lines.has("is older than release 0.4.0: upgrade that program"));
}

TEST_CASE("a reset right behind a hello is not taken for a lack of descriptors") {
    Pair pair(Kind::nng);
    Lines lines;
    pair.serve(echo());
    auto raw = std::make_unique<RawClient>(pair.listening);
    check_alive(pair);  // the earlier connection has been accepted too
    pair.server.on([&] {
        raw->say(encode_hello(hello_of(Role::client)));
        const linger reset{1, 0};
        CHECK(setsockopt(raw->fd(), SOL_SOCKET, SO_LINGER, &reset, sizeof reset) == 0);
        raw.reset();
    });
    check_alive(pair);
    pair.end();
    // NNG says the latter if it polls the socket only after the reset.
    CHECK((lines.has("Connection reset") || lines.has("the peer closed the connection")));
    CHECK(!lines.has("descriptor"));
}

TEST_CASE("a slow hello is given up, and the server goes on meanwhile") {
    constexpr Nanos kLimit = 1 * kSecond;
    Pair pair(Kind::nng);
    pair.server.on(
        [&] { pair.server.transport = std::make_unique<NngTransport>(pair.server.loop, kLimit); });
    Count peers;
    pair.serve(echo(&peers));
    const Nanos started = pair.server.loop.now();
    RawClient slow(pair.listening);
    auto hello = encode_hello(hello_of(Role::client));
    for (size_t i = 0; i < 20; ++i) {  // a byte every 80 ms: each receive ends well in time
        slow.say(View(hello).subspan(i, 1));
        if (i == 3) check_alive(pair);
        poll(nullptr, 0, 80);
    }
    CHECK(slow.is_ended());
    CHECK(pair.server.loop.now() - started >= kLimit);
    CHECK(peers.get() == 1);
    pair.end();
}

TEST_CASE("a half-closed connection is a closed one") {
    Pair pair(Kind::nng);
    Count peers;
    Count gone;
    pair.serve(echo(&peers, &gone));
    RawClient raw(pair.listening);
    raw.introduce(hello_of(Role::client));
    REQUIRE(peers.reaches(1));
    raw.no_more();
    CHECK(gone.reaches(1));
    CHECK(raw.is_ended());
    pair.end();
}

TEST_CASE("a peer that dies in the middle of a payload") {
    Pair pair(Kind::nng);
    Count gone;
    pair.serve(echo(nullptr, &gone));
    {
        RawClient raw(pair.listening);
        raw.introduce(hello_of(Role::client));
        Frame frame;
        frame.kind = FrameKind::request;
        frame.payload = Buffer::allocate(1 << 20);
        std::memset(frame.payload.mutable_data(), 1, frame.payload.size());
        raw.say(encode_frame_header(frame));
        raw.say(frame.payload.view().first(100'000));
    }
    CHECK(gone.reaches(1));
    check_alive(pair);
    pair.end();
}

TEST_CASE("connecting to nobody fails soon, to a silent listener at the deadline") {
    Pair pair(Kind::nng);
    pair.listening = "127.0.0.1:1";
    CHECK(pair.connect().code() == Errc::disconnected);
    pair.listening = "not an address";
    CHECK_FALSE(pair.connect().is_ok());
    const int silent = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    sockaddr_in at{};
    at.sin_family = AF_INET;
    at.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
    REQUIRE(bind(silent, reinterpret_cast<sockaddr*>(&at), sizeof at) == 0);
    REQUIRE(listen(silent, 5) == 0);
    socklen_t size = sizeof at;
    REQUIRE(getsockname(silent, reinterpret_cast<sockaddr*>(&at), &size) == 0);
    Count done;
    Status status;
    pair.client.on([&] {
        pair.client.transport->connect("127.0.0.1:" + std::to_string(ntohs(at.sin_port)),
                                       hello_of(Role::client),
                                       pair.client.loop.now() + 100 * kMillisecond,
                                       [&](Result<std::shared_ptr<Link>> link) {
                                           status = link.status();
                                           done.add();
                                       });
    });
    REQUIRE(done.reaches(1));
    CHECK(status.code() == Errc::timeout);
    close(silent);
    pair.end();
}

TEST_CASE("a port is taken once, and can be taken again right after") {
    Pair pair(Kind::nng);
    pair.serve(echo());
    REQUIRE(pair.connect().is_ok());
    const std::string address = pair.listening;
    CHECK(address.find("127.0.0.1:") == 0);
    pair.server.on([&] {
        RpcServer other(pair.server.loop, *pair.server.transport, {});
        CHECK(other.listen(address, hello_of(Role::metad)).code() == Errc::exist);
        for (int round = 0; round < 5; ++round) {
            pair.rpc->stop();
            Status status = pair.rpc->listen(address, hello_of(Role::metad));
            REQUIRE_MESSAGE(status.is_ok(), status.to_string());
        }
    });
    check_alive(pair);
    pair.end();
}

TEST_CASE("transports go away with everything under way, many times") {
    for (int round = 0; round < 30; ++round) {
        Pair pair(Kind::nng);
        pair.serve(echo());
        REQUIRE(pair.connect().is_ok());
        pair.client.on([&] {
            for (int i = 0; i < 20; ++i) {
                pair.peer->call(1, {}, Buffer::allocate(100'000), 0, [](RpcReply) {});
            }
            for (int i = 0; i < 5; ++i) {
                pair.client.transport->connect(pair.listening,
                                               hello_of(Role::client),
                                               pair.client.loop.now() + kSecond,
                                               [](Result<std::shared_ptr<Link>>) {});
            }
        });
        if (round % 3 == 0) {
            pair.client.loop.stop();  // links and transport end without a running loop
            pair.peer.reset();
            pair.client.transport.reset();
            pair.server.on([&] {
                pair.rpc.reset();
                pair.server.transport.reset();
            });
        } else {
            pair.end();
        }
    }
}

TEST_CASE("200 connections broken during the hello leave the listener alive") {
    Pair pair(Kind::nng);
    pair.serve(echo());
    auto hello = encode_hello(hello_of(Role::client));
    for (size_t i = 0; i < 200; ++i) {
        RawClient raw(pair.listening);
        raw.say(View(hello).first(i % kMaxHelloBytes));
    }
    check_alive(pair);
    pair.end();
}

// A dial that times out ends while NNG may still be busy with its dialler, which the next dial
// frees.
TEST_CASE("dials that time out leave nothing behind that is in use") {
    const int listener = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    sockaddr_in at{};
    at.sin_family = AF_INET;
    at.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
    socklen_t size = sizeof at;
    REQUIRE(bind(listener, reinterpret_cast<sockaddr*>(&at), size) == 0);
    REQUIRE(listen(listener, 0) == 0);
    REQUIRE(getsockname(listener, reinterpret_cast<sockaddr*>(&at), &size) == 0);
    std::vector<int> fillers;  // whoever comes after them gets no answer at all
    for (int i = 0; i < 4; ++i) {
        fillers.push_back(socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0));
        const int begun = ::connect(fillers.back(), reinterpret_cast<sockaddr*>(&at), size);
        CHECK((begun == 0 || errno == EINPROGRESS));
    }
    const std::string address = "127.0.0.1:" + std::to_string(ntohs(at.sin_port));
    constexpr int kDials = 2'000, kAtOnce = 16;
    Count ended;
    int left = kDials;
    std::function<void()> dial;
    Program program(Kind::nng, nullptr);  // goes first: its loop may still have a `dial` to run
    dial = [&] {
        if (left-- <= 0) return;
        program.transport->connect(address,
                                   hello_of(Role::client),
                                   program.loop.now() + kMillisecond,
                                   [&](const Result<std::shared_ptr<Link>>& link) {
                                       CHECK(link.code() == Errc::timeout);
                                       // Not in a handshake: that would end the other attempts.
                                       CHECK(link.status().text().starts_with("cannot connect"));
                                       ended.add();
                                       program.loop.post(dial);
                                   });
    };
    program.on([&] {
        for (int i = 0; i < kAtOnce; ++i) dial();
    });
    CHECK(ended.reaches(kDials));
    for (int fd : fillers) close(fd);
    close(listener);
}

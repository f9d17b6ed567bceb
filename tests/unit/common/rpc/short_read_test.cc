// SPDX-License-Identifier: Apache-2.0
// A link stops reading after a short read, and still sees a hang-up that came with the last bytes.
#include "tests/unit/common/rpc/raw_client.h"
#include "tests/unit/common/rpc/rpc_fixture.h"

namespace lumeofs::rpctest {
namespace {

// Runs `task` on the loop's own thread, so that all it causes there arrives as one event.
void while_not_polling(Program& program, const Task& task) {
    Count done;
    program.loop.after(10 * kMillisecond, [&] {
        task();
        done.add();
    });
    REQUIRE(done.reaches(1));
}

TEST_CASE("short read: the last frames and the hang-up share one event") {
    int frames = 1;
    Kind kind = Kind::sealed;
    SUBCASE("one frame") {}
    SUBCASE("several reads") { frames = 200; }
    SUBCASE("a plain socket") { kind = Kind::sealed_plain; }
    Pair pair(kind);
    RpcPeer* accepted = nullptr;
    Count pushes, closed, gone;
    RpcServerEvents events = echo(nullptr, &gone);
    events.on_peer = [&](RpcPeer& peer) { accepted = &peer; };
    pair.serve(std::move(events));
    RpcHandlers handlers;
    handlers.on_push = [&](auto&&...) { pushes.add(); };
    handlers.on_closed = [&](auto&&...) { closed.add(); };
    REQUIRE(pair.connect(hello_of(Role::metad, 2), std::move(handlers)).is_ok());
    REQUIRE(pair.ask(1, bytes_of("ready")).status.is_ok());
    while_not_polling(pair.client, [&] {
        pair.server.on([&] {
            for (int i = 0; i < frames; ++i) accepted->push(1, Bytes(10));
            accepted->close();
        });
        CHECK(gone.reaches(1));
    });
    CHECK(closed.reaches(1));
    CHECK(pushes.get() == frames);
    pair.end();
}

TEST_CASE("short read: the last frame and a reset share one event") {
    Pair pair(Kind::nng);
    Count peers, gone;
    pair.serve(echo(&peers, &gone));
    auto raw = std::make_unique<RawClient>(pair.listening);
    raw->introduce(hello_of(Role::client));
    REQUIRE(peers.reaches(1));
    while_not_polling(pair.server, [&] {
        Frame frame;
        frame.kind = FrameKind::push;
        raw->say(encode_frame_header(frame));
        const linger reset{1, 0};
        CHECK(setsockopt(raw->fd(), SOL_SOCKET, SO_LINGER, &reset, sizeof reset) == 0);
        raw.reset();
    });
    CHECK(gone.reaches(1));
    pair.end();
}

}  // namespace
}  // namespace lumeofs::rpctest

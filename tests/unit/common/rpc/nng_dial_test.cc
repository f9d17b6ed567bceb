// SPDX-License-Identifier: Apache-2.0
// Dials that are aborted while NNG's threads work on them. A fault shows as a crash.
#include <arpa/inet.h>
#include <doctest/doctest.h>
#include <netinet/in.h>
#include <nng/nng.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <unistd.h>

#include "common/rpc/nng_used_diallers.h"
#include "tests/unit/common/rpc/rpc_fixture.h"

using namespace lumeofs;
using namespace lumeofs::rpctest;

namespace {

// A port that is bound but not listening, so that it refuses connections.
struct RefusingPort {
    RefusingPort() {
        sockaddr_in at{};
        at.sin_family = AF_INET;
        at.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
        socklen_t size = sizeof at;
        REQUIRE(bind(fd, reinterpret_cast<sockaddr*>(&at), size) == 0);
        REQUIRE(getsockname(fd, reinterpret_cast<sockaddr*>(&at), &size) == 0);
        address = "127.0.0.1:" + std::to_string(ntohs(at.sin_port));
    }
    ~RefusingPort() { close(fd); }

    const int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    std::string address;
};

nng_stream_dialer* new_dialler() {
    nng_stream_dialer* dialler = nullptr;
    REQUIRE(nng_stream_dialer_alloc(&dialler, "tcp://127.0.0.1:1") == 0);
    return dialler;
}

}  // namespace

TEST_CASE("dials that are being refused can end with their transport") {
    const RefusingPort port;
    for (int round = 0; round < 100; ++round) {
        Count ended;
        Program program(Kind::nng, nullptr);
        program.on([&] {
            for (int i = 0; i < 16; ++i) {
                program.transport->connect(port.address,
                                           hello_of(Role::client),
                                           program.loop.now() + 60 * kSecond,
                                           [&](const Result<std::shared_ptr<Link>>& link) {
                                               CHECK(link.code() == Errc::disconnected);
                                               ended.add();
                                           });
            }
        });
        REQUIRE(ended.reaches(round % 4));
        program.on([&] { program.transport.reset(); });
    }
}

TEST_CASE("an aborted dialler is kept until NNG's poller can be waited for") {
    UsedDiallers used;
    rlimit usual{};
    REQUIRE(getrlimit(RLIMIT_NOFILE, &usual) == 0);
    const auto free_without_descriptors = [&] {
        const rlimit none{0, usual.rlim_max};
        REQUIRE(setrlimit(RLIMIT_NOFILE, &none) == 0);
        used.free_all();
        REQUIRE(setrlimit(RLIMIT_NOFILE, &usual) == 0);
    };

    used.add(new_dialler(), true);
    free_without_descriptors();
    CHECK(used.size() == 1);
    used.free_all();
    CHECK(used.size() == 0);

    used.add(new_dialler(), false);
    free_without_descriptors();
    CHECK(used.size() == 0);
}

TEST_CASE("aborted diallers do not pile up") {
    UsedDiallers used;
    for (int i = 0; i < 100; ++i) {
        used.add(new_dialler(), true);
        used.free_if_worthwhile();
        CHECK(used.size() < 32);
    }
}

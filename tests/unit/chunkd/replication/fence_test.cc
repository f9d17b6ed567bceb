// SPDX-License-Identifier: Apache-2.0
// Fences of dead sessions while members of their chunks are away [9].
#include "tests/unit/chunkd/replication/fixture.h"

using namespace lumeofs;
using namespace lumeofs::replication_test;

TEST_CASE("a fence does not wait for members; what had a name lies below what comes after it") {
    Cluster c;
    c.metad.chunk(kX, {11, 12, 13});
    REQUIRE(c.write(kX, 0, fill('a'), 200) == Errc::ok);
    c.run_for(kSecond);
    c.kill(12);
    c.kill(13);
    auto named = c.send(11, c.grant(kX, 200), 0, fill('b'));
    c.run_for(kSecond);
    REQUIRE(!named->answered);  // nobody else has it
    c.metad.fence(200);
    CHECK(c.loop.run_until([&] { return c.metad.nodes[11].acked_fence == 1; }, 2 * kSecond));
    auto late = c.send(11, c.grant(kX, 200), 5000, fill('x'));
    auto after = c.send(11, c.grant(kX, 100), 2000, fill('c', 1000));
    c.run_for(kSecond);
    CHECK(late->errc() == Errc::fenced);
    for (uint64_t node : {12, 13}) c.start(node);
    CHECK(c.loop.run_until([&] { return after->answered; }, 20 * kSecond));
    const std::string both = fill('b', 2000) + fill('c', 1000) + fill('b', 3000);
    if (after->errc() != Errc::ok) CHECK(c.write(kX, 2000, fill('c', 1000)) == Errc::ok);
    for (uint64_t node : c.metad.rows[kX].members) CHECK((c.raw(node, kX, 0, 6000) == both));
    CHECK((c.read(11, kX, 0, 6000).bytes == both));
}

TEST_CASE("a snapshot's reader does not see the bytes from before a fenced session's last write") {
    Cluster c;
    c.metad.chunk(kX, {11, 12, 13});
    REQUIRE(c.write(kX, 0, fill('a'), 200) == Errc::ok);
    c.run_for(kSecond);
    const auto settled = [&](uint64_t node) { return c.read(node, kX, 0, 6000, nullptr, true); };
    CHECK((settled(11).bytes == fill('a')));
    CHECK(settled(12).redirect == 11);
    c.kill(12);
    c.kill(13);
    auto named = c.send(11, c.grant(kX, 200), 0, fill('b'));
    c.run_for(kSecond);
    c.metad.fence(200);
    REQUIRE(c.loop.run_until([&] { return c.metad.nodes[11].acked_fence == 1; }, 2 * kSecond));
    CHECK(settled(11).errc == Errc::unavailable);
    for (uint64_t node : {12, 13}) c.start(node);
    c.run_for(10 * kSecond);
    CHECK((settled(11).bytes == fill('b')));
}

// SPDX-License-Identifier: Apache-2.0
// The order of write names across a restart of the primary.
#include <doctest/doctest.h>

#include "tests/unit/chunkd/replication/fixture.h"

namespace lumeofs::replication_test {

// Another replica may hold the lost writes, and the one with the highest name wins.
TEST_CASE("a restarted primary names its writes above those that it lost [4]") {
    Cluster c;
    c.metad.chunk(kX, {11, 12, 13});
    REQUIRE(c.write(kX, 0, fill('a')) == Errc::ok);
    c.run_for(kSecond);
    const auto last_name = [&c] { return c.servers[11]->store()->meta(ChunkId{kX})->applied; };
    for (uint64_t block = 2; block < 7; ++block)
        c.send(11, c.grant(kX, 100), block * kBlockSize, block_of('b'));
    const WriteName lost = last_name();
    for (const uint64_t node : {11, 12, 13}) c.kill(node);
    for (const uint64_t node : {11, 12, 13}) c.start(node);
    REQUIRE(c.write(kX, 0, fill('c')) == Errc::ok);
    const WriteName next = last_name();
    REQUIRE(next.epoch == lost.epoch);
    REQUIRE(next.sequence <= lost.sequence);
    CHECK(next > lost);
}

}  // namespace lumeofs::replication_test

// SPDX-License-Identifier: Apache-2.0
// The choice of a replica after a chunk's members have lost data.
#include "tests/unit/chunkd/replication/fixture.h"

namespace lumeofs::replication_test {
namespace {

TEST_CASE("a removed replica does not lead while an absent member may have later writes") {
    Cluster c;
    c.metad.chunk(kX, {11, 12, 13});
    REQUIRE(c.write(kX, 0, fill('a')) == Errc::ok);
    c.run_for(kSecond);
    c.metad.commit(kX, c.replica(11, kX)->applied());
    c.kill(13);
    c.metad.change_members(kX, {11, 12});
    REQUIRE(c.write(kX, 0, fill('b')) == Errc::ok);  // acknowledged, but not committed
    c.run_for(kSecond);
    c.kill(12);
    c.lose_disk(11);
    for (const uint64_t node : {11, 13}) {
        c.start(node);
        c.wait_serving(node);
    }
    CHECK(c.read(11, kX, 0, 100).errc == Errc::unavailable);
    c.metad.order_fill(kX, 13);
    c.run_for(10 * kSecond);
    CHECK(c.metad.went_on == 0);

    c.start(12);
    c.wait_serving(12);
    c.run_for(5 * kSecond);
    CHECK(c.read(c.metad.rows[kX].members.front(), kX, 0, 100).bytes == fill('b', 100));
}

}  // namespace
}  // namespace lumeofs::replication_test

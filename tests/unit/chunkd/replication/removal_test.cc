// SPDX-License-Identifier: Apache-2.0
// Orders to remove a copy, given to a node that knows more than they say.
#include <optional>

#include "tests/unit/chunkd/replication/fixture.h"

using namespace lumeofs;
using namespace lumeofs::replication_test;

TEST_CASE("a copy that was written off goes although its node has heard of later epochs") {
    Cluster c;
    c.metad.chunk(kX, {11, 12, 13});
    REQUIRE(c.write(kX, 0, std::string(5000, 'a')) == Errc::ok);
    const Epoch old{c.metad.rows[kX].epoch};
    replication::Driver& driver = *c.servers[13]->driver();
    REQUIRE(driver.store().has(ChunkId{kX}));
    auto remove_after = [&](const std::vector<uint64_t>& members) {
        c.metad.change_members(kX, members);
        driver.adopt(c.grant(kX, 100), {});
        std::optional<Errc> removed;
        driver.remove_chunk(
            ChunkId{kX}, old, [&](const Status& status) { removed = status.code(); });
        c.run_for(kSecond);
        return removed;
    };
    CHECK(remove_after({11, 12, 13}) == Errc::conflict);  // it was given a copy again
    CHECK(remove_after({11, 12}) == Errc::ok);
    CHECK(!driver.store().has(ChunkId{kX}));
}

TEST_CASE(
    "a copy that metad has forgotten is not read after a start, though nobody else is there") {
    Cluster c;
    c.metad.chunk(kX, {11, 12, 13});
    REQUIRE(c.write(kX, 0, "old") == Errc::ok);
    REQUIRE(c.write(kX, 2 * kBlockSize, "the first is committed") == Errc::ok);
    c.run_for(5 * kSecond);
    const wire::ChunkGrantT old = c.grant(kX, 100);
    c.kill(13);
    c.metad.change_members(kX, {11, 12});  // no removal waits for it
    REQUIRE(c.write(kX, 0, "new") == Errc::ok);
    c.kill(11);
    c.kill(12);
    c.metad.hold_reports = true;
    c.start(13);
    c.run_for(20 * kSecond);
    CHECK(c.read(13, kX, 0, 3, &old).errc == Errc::not_member);
}

TEST_CASE("a primary that was never told so learns it from a member that is read") {
    Cluster c;
    c.metad.chunk(kX, {11, 12, 13});
    REQUIRE(c.write(kX, 0, "data") == Errc::ok);
    c.run_for(5 * kSecond);
    c.metad.change_members(kX, {13, 11, 12});
    c.servers[12]->driver()->adopt(c.grant(kX, 100), {});
    c.run_for(5 * kSecond);
    c.kill(12);
    c.start(12);
    c.run_for(20 * kSecond);
    REQUIRE(c.replica(13, kX)->role() == replication::Role::member);
    CHECK(c.read(12, kX, 0, 4).bytes == "data");
    c.run_for(kSecond);
    CHECK(c.replica(13, kX)->role() == replication::Role::serving);
}

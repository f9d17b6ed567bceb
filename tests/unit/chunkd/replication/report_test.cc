// SPDX-License-Identifier: Apache-2.0
// A chunkd says what it holds: by ids after a start, by a sum each hour, by ids where metad
// differs. Links that nobody uses.
#include "tests/unit/chunkd/replication/fixture.h"

using namespace lumeofs;
using namespace lumeofs::replication_test;

TEST_CASE("holdings are told by ids at a start, then by a digest, and by ids where metad differs") {
    Cluster c;
    for (uint64_t chunk = 1; chunk <= 5; ++chunk) {
        c.metad.chunk(chunk, {11, 12, 13});
        REQUIRE(c.write(chunk, 0, "data") == Errc::ok);
    }
    c.run_for(10 * kSecond);
    c.kill(11);
    c.metad.reported.clear();
    c.metad.sums.clear();
    c.start(11);
    c.wait_serving(11);
    c.run_for(10 * kSecond);
    CHECK(c.metad.reported[11] == std::vector<uint64_t>{1, 2, 3, 4, 5});
    CHECK(c.metad.sums.empty());
    wire::RangeDigest range;
    for (uint64_t chunk = 1; chunk <= 5; ++chunk) range.add(ChunkId{chunk});
    const wire::Holdings all{static_cast<uint32_t>(range.count), range.sum};

    c.metad.reported.clear();
    c.run_for(3610 * kSecond);
    CHECK(c.metad.reported.empty());
    CHECK(c.metad.sums == std::vector{all, all, all});  // of three chunkds

    c.metad.differs = true;
    c.run_for(3610 * kSecond);
    CHECK(c.metad.reported[11] == std::vector<uint64_t>{1, 2, 3, 4, 5});
}

TEST_CASE("holdings go to a new leader in turn, by whole ranges, and in detail where they differ") {
    Cluster c;
    std::vector<uint64_t> ids;
    wire::RangeDigest first;
    for (uint64_t id = wire::kIdsPerRange - wire::kCopiesPerSum; id <= wire::kIdsPerRange + 1;
         ++id) {
        c.metad.chunk(ids.emplace_back(id), {11, 12});
        REQUIRE(c.write(id, 0, "data") == Errc::ok);
        if (id <= wire::kIdsPerRange) first.add(ChunkId{id});
    }
    c.run_for(10 * kSecond);
    c.metad.reported.clear();
    ++c.metad.term;
    c.run_for(kSecond);  // they have the slots 10 to 12
    CHECK(c.metad.digests.empty());
    c.run_for(5 * kSecond);
    const std::vector<wire::ChunkDigestT> sent = c.metad.digests[11];
    REQUIRE(sent.size() == 2);
    CHECK((sent[0].of_ranges && sent[0].end == wire::kIdsPerRange));
    CHECK((sent[0].count == first.count && sent[0].sum == first.sum));
    CHECK((sent[1].after == sent[0].end && sent[1].end == UINT64_MAX && sent[1].count == 1));
    CHECK(c.metad.reported.empty());

    c.metad.differs = true;
    ++c.metad.term;
    c.run_for(10 * kSecond);
    CHECK(c.metad.reported[11] == ids);
}

TEST_CASE("chunkds whose links sleep write, and see who is dead and who came back") {
    Cluster c(3, {"/data"}, kSecond);
    c.metad.chunk(1, {11, 12, 13});
    for (int round = 0; round < 3; ++round) {
        REQUIRE(c.write(1, 0, "round " + std::to_string(round)) == Errc::ok);
        c.run_for(20 * kSecond);
    }
    CHECK(c.read(12, 1, 0, 7).bytes == "round 2");
    c.kill(13);
    c.run_for(20 * kSecond);  // nobody has noticed
    auto write = c.send(11, c.grant(1, 100), 0, "alone");
    c.run_for(100 * kMillisecond);
    CHECK(!write->answered);
    c.start(13);
    CHECK(c.loop.run_until([&] { return write->answered; }, 20 * kSecond));
    REQUIRE(c.write(1, 0, "alone") == Errc::ok);
    c.run_for(5 * kSecond);
    for (uint64_t node : c.metad.rows[1].members) CHECK(c.raw(node, 1, 0, 5) == "alone");
}

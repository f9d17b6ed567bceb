// SPDX-License-Identifier: Apache-2.0
// Chunkds whose disks have lost a part of their log: what they have left is never served as it is,
// and comes back from the other members.
#include "common/base/log.h"
#include "tests/unit/chunkd/replication/fixture.h"

using namespace lumeofs;
using namespace lumeofs::replication_test;

namespace {

// All members have `a` at home, and `b` in their logs.
struct Written : Cluster {
    Written() {
        set_log_hook([](LogLevel, std::string_view) {});
        metad.chunk(kX, {11, 12, 13});
        REQUIRE(write(kX, 0, fill('a', 100'000)) == Errc::ok);
        run_for(kSecond);
        for (uint64_t node : {11, 12, 13}) {
            REQUIRE(servers[node]->store()->checkpoint_now().is_ok());
        }
        REQUIRE(write(kX, 0, fill('b', 100'000)) == Errc::ok);
        run_for(3 * kSecond);
    }
    ~Written() { set_log_hook({}); }
    void lose_log(uint64_t node) {
        kill(node);
        for (const std::string& path : disks[node]->files()) {
            if (path.find("/wal/") != std::string::npos) REQUIRE(disks[node]->remove(path).is_ok());
        }
    }
    void start_again(uint64_t node) {
        start(node);
        wait_serving(node);
    }
};

}  // namespace

TEST_CASE("a member that lost its log serves nothing of it, and is filled again") {
    Written c;
    c.lose_log(12);
    c.start_again(12);
    REQUIRE(c.servers[12]->store()->doubt(ChunkId{kX}) == store::Doubt::all);
    CHECK(c.read(12, kX, 0, 100'000).errc != Errc::ok);
    REQUIRE(c.write(kX, 200'000, fill('c', 100)) == Errc::ok);
    CHECK(c.metad.rows[kX].members == std::vector<uint64_t>{11, 13});
    c.metad.order_fill(kX, 12);
    REQUIRE(c.joined(1));
    c.run_for(kSecond);
    CHECK((c.raw(12, kX, 0, 100'000) == fill('b', 100'000)));
    CHECK(c.servers[12]->store()->doubt(ChunkId{kX}) == store::Doubt::none);
}

TEST_CASE("a primary that lost its log hands over") {
    Written c;
    c.lose_log(11);
    c.start_again(11);
    REQUIRE(c.write(kX, 200'000, fill('c', 100)) == Errc::ok);  // or metad orders it to look
    CHECK(c.metad.rows[kX].members == std::vector<uint64_t>{12, 13});
    const auto read = c.read(12, kX, 0, 100'000);
    CHECK(read.errc == Errc::ok);
    CHECK((read.bytes == fill('b', 100'000)));
}

TEST_CASE(
    "who has lost something waits for members that are away: they may have what no commit names "
    "yet") {
    Written c;
    for (uint64_t node : {12, 13}) c.kill(node);
    c.lose_log(11);
    c.start_again(11);
    const auto waiting = c.send(11, c.grant(kX, 200), 300'000, fill('d', 100));
    c.run_for(10 * kSecond);
    CHECK(c.metad.went_on == 0);  // else the writer's commit would be refused
    CHECK(c.metad.rows[kX].members.size() == 3);
    for (uint64_t node : {12, 13}) c.start_again(node);
    REQUIRE(c.write(kX, 200'000, fill('c', 100)) == Errc::ok);
    CHECK(c.metad.went_on == 0);
    for (uint64_t node : c.metad.rows[kX].members) {
        CHECK((c.raw(node, kX, 0, 100'000) == fill('b', 100'000)));
    }
}

TEST_CASE("if all members have lost something, the newest copy serves again") {
    Written c;
    c.kill(13);
    REQUIRE(c.write(kX, 0, fill('c', 100'000)) ==
            Errc::ok);  // 13 is out, and older than the others
    c.run_for(3 * kSecond);
    c.lose_log(11);
    c.lose_log(12);
    c.start(11);
    c.start(12);
    c.wait_serving(11);
    c.wait_serving(12);
    Cluster::Read read;
    for (int tries = 0; tries < 60 && read.errc != Errc::ok; ++tries) {
        c.run_for(kSecond);
        read = c.read(c.metad.rows[kX].members.front(), kX, 0, 100);
    }
    // Data that was carried home is there; what only the logs had is not, and is not made up.
    CHECK(read.errc == Errc::ok);
    CHECK((read.bytes == fill('a', 100)));
    CHECK(c.servers[11]->driver()->lost_chunks().empty());
}

TEST_CASE("who was taken out before the others lost their last writes leads when it is back") {
    Written c;
    c.metad.commit(kX, c.replica(11, kX)->applied());
    c.kill(13);
    c.metad.change_members(kX,
                           {11, 12});  // as when it was the primary, and did not come back at once
    for (uint64_t node : {11, 12}) c.lose_log(node);
    for (uint64_t node : {11, 12}) c.start_again(node);
    c.run_for(5 * kSecond);
    CHECK(c.read(11, kX, 0, 100).errc == Errc::unavailable);
    c.start_again(13);
    c.metad.order_fill(kX, 13);
    c.run_for(5 * kSecond);
    REQUIRE(c.metad.rows[kX].members.front() == 13);
    const auto read = c.read(13, kX, 0, 100'000);
    CHECK(read.errc == Errc::ok);
    CHECK((read.bytes == fill('b', 100'000)));
}

TEST_CASE("a loss is suspected until it is reported or has ended") {
    Written c;
    c.metad.commit(kX, c.replica(11, kX)->applied());
    for (uint64_t node : {11, 12, 13}) c.lose_disk(node);
    for (uint64_t node : {11, 12, 13}) c.start_again(node);
    const auto waiting = c.send(11, c.grant(kX, 200), 0, fill('d', 100));
    c.run_for(kSecond);
    const auto& driver = *c.servers[11]->driver();
    REQUIRE(driver.suspected_chunks() == 1);
    size_t lost = 0;
    SUBCASE("reported") { lost = 1; }
    SUBCASE("deleted") { c.metad.rows.erase(kX); }
    SUBCASE("another member leads") { c.metad.change_members(kX, {12, 13}); }
    c.run_for(5 * kSecond);
    CHECK(driver.suspected_chunks() == 0);
    CHECK(driver.lost_chunks().size() == lost);
}

TEST_CASE("a chunk that was deleted while its copies were looked for is not lost") {
    Written c;
    c.metad.commit(kX, c.replica(11, kX)->applied());
    for (uint64_t node : {11, 12, 13}) c.lose_disk(node);
    for (uint64_t node : {11, 12, 13}) c.start_again(node);
    CHECK(c.read(11, kX, 0, 100).errc == Errc::unavailable);
    c.run_for(5 * kSecond);
    CHECK(c.servers[11]->driver()->lost_chunks().size() == 1);
    c.metad.rows.erase(kX);
    c.run_for(2 * kSecond);
    CHECK(c.servers[11]->driver()->lost_chunks().empty());
    CHECK(c.replica(11, kX) == nullptr);
}

TEST_CASE("copies that nobody used since they were started are read while their primary is gone") {
    Written c;
    REQUIRE(c.write(kX, 200'000, fill('c', 100)) ==
            Errc::ok);  // with it all hear that `b` is committed
    for (uint64_t node : {12, 13}) {
        c.kill(node);
        c.start_again(node);
    }
    c.run_for(5 * kSecond);
    c.kill(11);
    c.run_for(100 * kMillisecond);
    for (uint64_t node : {12, 13}) {
        const Nanos asked = c.loop.now();
        const auto read = c.read(node, kX, 0, 100'000);
        CHECK(read.errc == Errc::ok);
        CHECK((read.bytes == fill('b', 100'000)));
        CHECK(c.loop.now() - asked < kSecond);
    }
}

TEST_CASE(
    "what was lost without a commit is told to its writer, however often all were started since") {
    Cluster c;
    c.metad.chunk(kX, {11, 12, 13});
    REQUIRE(c.write(kX, 0, fill('a', 9000)) == Errc::ok);
    for (uint64_t node : {11, 12, 13}) {
        c.lose_disk(node);
        c.start(node);
        c.wait_serving(node);
    }
    for (uint64_t node : {11, 12, 13}) {
        c.kill(node);
        c.start(node);
        c.wait_serving(node);
    }
    REQUIRE(c.write(kX, 9000, fill('b', 9000)) == Errc::ok);
    CHECK(c.metad.went_on > 0);
}

// SPDX-License-Identifier: Apache-2.0
// Blocks that rot on one disk: found by whoever looks, healed by whoever has them.
#include "tests/unit/chunkd/replication/fixture.h"

using namespace lumeofs;
using namespace lumeofs::replication_test;

namespace {

// The chunk's blocks are home and in no cache on `node`; then one bit of them is flipped at
// `offset` (from the start of the home file; the chunk is the only one).
void rot(Cluster& c, uint64_t node, uint64_t offset) {
    REQUIRE(c.servers[node]->store()->checkpoint_now().is_ok());
    c.kill(node);
    bool flipped = false;
    for (const std::string& path : c.disks[node]->files()) {
        if (path.find("/home/") == std::string::npos) continue;
        flipped = c.disks[node]->flip_bit(path, offset, 3) || flipped;
    }
    REQUIRE(flipped);
    c.start(node);
    c.wait_serving(node);
    c.run_for(3 * kSecond);
}

}  // namespace

TEST_CASE("what the scrub finds in a chunk that nobody uses is repaired") {
    Cluster c;
    c.metad.chunk(kX, {11, 12, 13});
    REQUIRE(c.write(kX, 0, fill('a', 1 << 20)) == Errc::ok);
    c.run_for(3 * kSecond);
    c.kill(11);  // who remembers the write looks at the other copies when they are back
    c.start(11);
    c.wait_serving(11);
    c.run_for(3 * kSecond);
    rot(c, 12, 300'000);
    REQUIRE(c.replica(12, kX) == nullptr);  // not in use
    store::ChunkStore& store = *c.servers[12]->store();
    for (int i = 0; i < 60; ++i) {
        store.scrub(4096);
        c.run_for(kSecond);
    }
    REQUIRE(store.scrub_rounds() > 10);
    CHECK(store.quarantine().empty());
}

TEST_CASE("the last copy of a chunk is given on, though one of its blocks is lost") {
    Cluster c;
    c.metad.chunk(kX, {11, 12});
    REQUIRE(c.write(kX, 0, fill('a', 1 << 20)) == Errc::ok);
    c.metad.change_members(kX, {11});
    rot(c, 11, 300'000);
    for (int minutes = 0; minutes <= 2; ++minutes) {  // a node that was taken out may have it
        c.read(11, kX, 0, 1 << 20);
        c.run_for(60 * kSecond);
    }
    c.metad.order_fill(kX, 13);
    REQUIRE(c.joined(1));
    c.run_for(kSecond);
    std::vector<uint64_t> bad;
    for (uint64_t at = 0; at < 1 << 20; at += kBlockSize) {
        const bool good = c.read(11, kX, at, kBlockSize).bytes == block_of('a');
        CHECK(c.servers[13]->store()->read(ChunkId{kX}, at, kBlockSize).is_ok() == good);
        if (!good) bad.push_back(at);
    }
    REQUIRE(bad.size() == 1);
    const uint64_t at = bad[0];
    CHECK(c.read(11, kX, at, 1).errc == Errc::corrupt);
    const auto part = c.send(11, c.grant(kX, 100), at + 1, "b");
    REQUIRE(c.loop.run_until([&] { return part->answered; }, 10 * kSecond));
    CHECK(part->errc() == Errc::corrupt);
    REQUIRE(c.write(kX, at, block_of('c')) == Errc::ok);
    for (uint64_t node : {11, 13}) CHECK((c.raw(node, kX, at, kBlockSize) == block_of('c')));
}

TEST_CASE("a block that a member has who is away is not lost") {
    Cluster c;
    c.metad.chunk(kX, {11, 12});
    REQUIRE(c.write(kX, 0, fill('a', 1 << 20)) == Errc::ok);
    REQUIRE(c.write(kX, 2 << 20, "b") == Errc::ok);  // says that the first is committed
    c.run_for(kSecond);
    c.kill(12);
    rot(c, 11, 300'000);
    c.metad.order_fill(kX, 13);
    c.run_for(200 * kSecond);
    CHECK(c.metad.joins == 0);
    c.start(12);
    c.wait_serving(12);
    c.metad.order_fill(kX, 13);  // the first order was given up
    REQUIRE(c.joined(1));
    for (uint64_t node : {11, 13}) CHECK((c.raw(node, kX, 0, 1 << 20) == fill('a', 1 << 20)));
}

TEST_CASE("the scrub reads as much as the configuration says") {
    Cluster c;
    c.scrub_rate_mbps = 135;  // 8 times these 16 MiB in a second
    c.metad.chunk(kX, {11, 12, 13});
    for (uint64_t at = 0; at < 16; ++at) {
        REQUIRE(c.write(kX, at << 20, fill('a', 1 << 20)) == Errc::ok);
    }
    c.kill(12);
    c.start(12);
    c.wait_serving(12);
    const uint64_t before = c.servers[12]->store()->scrub_rounds();
    c.run_for(2 * kSecond);
    CHECK(c.servers[12]->store()->scrub_rounds() - before > 8);
}

TEST_CASE("a bad block that was met while the others were away is repaired when they are back") {
    Cluster c;
    c.metad.chunk(kX, {11, 12, 13});
    REQUIRE(c.write(kX, 0, fill('a', 1 << 20)) == Errc::ok);
    rot(c, 12, 300'000);
    c.kill(11);
    c.kill(13);
    store::ChunkStore& store = *c.servers[12]->store();
    while (store.scrub_rounds() == 0) store.scrub(4096);
    c.run_for(10 * kSecond);
    REQUIRE(store.quarantine().size() == 1);
    c.start(11);
    c.start(13);
    c.run_for(65 * kSecond);
    CHECK(store.quarantine().empty());
}

TEST_CASE("a primary that cannot cut a bad block is replaced if nobody repairs it") {
    Cluster c;
    c.metad.chunk(kX, {11, 12, 13});
    REQUIRE(c.write(kX, 0, fill('a', 1 << 20)) == Errc::ok);
    rot(c, 11, 300'000);
    c.kill(12);
    c.kill(13);
    c.metad.change_members(kX, {11, 12, 13});
    c.metad.rows[kX].marks.emplace_back(c.metad.rows[kX].epoch, 300'010);
    auto write = c.send(11, c.grant(kX, 100), 0, "b");
    c.run_for(10 * kSecond);
    CHECK(c.metad.rows[kX].members == std::vector<uint64_t>{12, 13});
}

// The write waits for the repair at the member, and the repair must not wait for the write.
TEST_CASE("a small write to a block that is bad on another member is carried out") {
    for (const uint64_t bad : {12, 11}) {
        INFO("bad on " << bad);
        Cluster c;
        c.metad.chunk(kX, {11, 12});  // as when the third is away
        REQUIRE(c.write(kX, 0, fill('a', 1 << 20)) == Errc::ok);
        rot(c, bad, 300'000);
        auto write = c.send(11, c.grant(kX, 100), 300'000, fill('b', 10));
        CHECK(c.loop.run_until([&] { return write->answered; }, 5 * kSecond));
        CHECK(write->errc() == Errc::ok);
        c.run_for(kSecond);
        for (uint64_t node : {11, 12}) {
            CHECK((c.raw(node, kX, 299'000, 1010) == fill('a', 1000) + fill('b', 10)));
            CHECK((c.raw(node, kX, 300'010, 9000) == fill('a', 9000)));
        }
    }
}

TEST_CASE("a repair does not overwrite what a filling has copied since it was requested") {
    Cluster c;
    const ChunkId id{kX};
    const uint64_t at = 300'000 / kBlockSize * kBlockSize;
    c.metad.chunk(kX, {11, 12});
    REQUIRE(c.write(kX, 0, fill('a', 1 << 20)) == Errc::ok);
    REQUIRE(c.write(kX, 2 << 20, block_of('b')) == Errc::ok);
    c.run_for(kSecond);
    rot(c, 12, at);
    store::ChunkStore &source = *c.servers[11]->store(), &damaged = *c.servers[12]->store();
    store::BlockData newer = *source.read(id, 2 << 20, kBlockSize);
    newer.first_block = at / kBlockSize;
    const uint64_t read = source.stats().read_bytes;
    REQUIRE(damaged.scrub(4096).size() == 1);
    REQUIRE(c.loop.run_until([&] { return source.stats().read_bytes > read; }, 10 * kSecond));
    // The reply with the old block is in transit.
    damaged.track_writes(id, false);
    damaged.track_writes(id, true);
    for (store::ChunkStore* one : {&source, &damaged})
        REQUIRE(one->rewrite_blocks(id, newer, one->meta(id)->applied, 0, {}).is_ok());
    c.run_for(5 * kSecond);
    CHECK(c.raw(12, kX, at, 4) == "bbbb");
}

// A copy that was made by filling alone has seen no write, and knows all the same how far it is.
TEST_CASE("a rebuilt copy repairs the others") {
    Cluster c;
    c.metad.chunk(kX, {11, 12});
    REQUIRE(c.write(kX, 0, fill('a', 1 << 20)) == Errc::ok);
    c.run_for(kSecond);
    c.metad.order_fill(kX, 13);
    REQUIRE(c.joined(1));
    c.metad.change_members(kX, {11, 13});
    REQUIRE(c.read(11, kX, 0, 100).errc == Errc::ok);
    rot(c, 11, 300'000);
    auto write = c.send(11, c.grant(kX, 100), 300'000, fill('b', 10));
    CHECK(c.loop.run_until([&] { return write->answered; }, 5 * kSecond));
    CHECK(write->errc() == Errc::ok);
    CHECK((c.raw(11, kX, 299'000, 1010) == fill('a', 1000) + fill('b', 10)));
}

TEST_CASE("a joiner whose block at the new end is bad is filled all the same") {
    Cluster c;
    c.metad.chunk(kX, {11, 12, 13});
    REQUIRE(c.write(kX, 0, fill('a', 1 << 20)) == Errc::ok);
    rot(c, 12, 300'000);
    c.metad.change_members(kX, {11, 13});
    c.metad.rows[kX].marks.emplace_back(c.metad.rows[kX].epoch, 300'010);
    REQUIRE(c.write(kX, 0, fill('b', 10)) == Errc::ok);
    c.metad.order_fill(kX, 12);
    REQUIRE(c.joined(1));
    c.run_for(kSecond);
    CHECK((c.raw(12, kX, 0, 300'010) == fill('b', 10) + fill('a', 300'000)));
}

// The cut needs the rest of its last block, which is bad. That is no failure of the disk.
TEST_CASE("a member whose block at the new end is bad takes part again after its repair") {
    Cluster c;
    c.metad.chunk(kX, {11, 12, 13});
    REQUIRE(c.write(kX, 0, fill('a', 1 << 20)) == Errc::ok);
    rot(c, 12, 300'000);
    c.metad.change_members(kX, {11, 12, 13});
    c.metad.rows[kX].marks.emplace_back(c.metad.rows[kX].epoch, 300'010);
    REQUIRE(c.write(kX, 0, fill('b', 10)) == Errc::ok);
    c.run_for(3 * kSecond);
    c.metad.change_members(kX, {11, 13});
    REQUIRE(c.write(kX, 0, fill('c', 10)) == Errc::ok);
    const int joins = c.metad.joins;
    c.metad.order_fill(kX, 12);
    for (int i = 0; i < 20 && c.metad.joins == joins; ++i) {  // a file that is in use
        REQUIRE(c.write(kX, 0, fill('d', 10)) == Errc::ok);
        c.run_for(100 * kMillisecond);
    }
    REQUIRE(c.metad.joins == joins + 1);
    CHECK((c.raw(12, kX, 0, 300'010) == fill('d', 10) + fill('a', 300'000)));
}

TEST_CASE(
    "a member that was taken out serves nothing, though its disk cannot write that down [3]") {
    Cluster c;
    c.metad.chunk(kX, {11, 12, 13});
    REQUIRE(c.write(kX, 0, fill('a', 1 << 20)) == Errc::ok);
    const auto old = c.grant(kX, 100);
    rot(c, 12, 300'000);
    REQUIRE(c.read(12, kX, 0, 10, &old).errc == Errc::ok);
    c.kill(11);  // nobody repairs the block
    c.kill(13);
    c.metad.rows[kX].marks.emplace_back(c.metad.rows[kX].epoch + 1, 300'010);
    c.metad.remove_member(kX, 12);
    c.run_for(2 * kSecond);
    CHECK(c.read(12, kX, 0, 10, &old).errc == Errc::not_member);
}

TEST_CASE("a table that has rotted in an older file of the index is mended after the start") {
    Cluster c;
    c.metad.chunk(kX, {11, 12, 13});
    const auto index_files = [&] {
        std::vector<std::string> files = c.disks[12]->files();
        std::erase_if(files, [](const auto& path) { return path.find("/index/") == path.npos; });
        return files;
    };
    REQUIRE(c.write(kX, 0, fill('a', 1 << 20)) == Errc::ok);
    c.run_for(3 * kSecond);
    const std::string older = index_files().at(0);
    const uint64_t table = c.disks[12]->size_of(older) + 1'000;
    for (uint64_t other = kX + 1; index_files().size() == 1; ++other) {
        REQUIRE(other < kX + 600);
        c.metad.chunk(other, {11, 12, 13});
        for (uint64_t end = 2; end <= 64; end += 2)
            REQUIRE(c.write(other, (end << 20) - 1, "b") == Errc::ok);
        REQUIRE(c.servers[12]->store()->checkpoint_now().is_ok());
    }
    c.run_for(3 * kSecond);
    REQUIRE(c.servers[12]->store()->checkpoint_now().is_ok());
    c.kill(12);
    REQUIRE(c.disks[12]->flip_bit(older, table, 1));
    c.start(12);
    c.wait_serving(12);
    c.run_for(5 * kSecond);
    CHECK(c.servers[12]->driver()->statistics().repaired_blocks >= 256);
    CHECK((c.raw(12, kX, 0, 1 << 20) == fill('a', 1 << 20)));
}

// The primary copies no block whose checksum it finds equal to its own, however late it compares.
TEST_CASE("a repair does not change a joiner's block before the primary has compared it") {
    Cluster c;
    const ChunkId id{kX};
    c.metad.chunk(kX, {11, 12, 13});
    REQUIRE(c.write(kX, 0, fill('a', 1 << 20)) == Errc::ok);
    rot(c, 12, 300'000);
    c.metad.change_members(kX, {11, 13});
    REQUIRE(c.write(kX, 0, fill('b', 1 << 20)) == Errc::ok);
    c.run_for(3 * kSecond);
    store::ChunkStore& joiner = *c.servers[12]->store();
    c.metad.order_fill(kX, 12);
    REQUIRE(c.loop.run_until([&] { return joiner.tracking_period(id) != 0; }, 10 * kSecond));
    c.kill(11);
    const std::vector<uint64_t> reported = *joiner.block_checksums(id, 0, 256);
    REQUIRE(joiner.read(id, 300'000, 1).code() == Errc::corrupt);
    c.run_for(8 * kSecond);
    CHECK((*joiner.block_checksums(id, 0, 256) == reported));
    c.start(11);
    c.wait_serving(11);
    c.metad.order_fill(kX, 12);
    REQUIRE(c.joined(1));
    CHECK((c.raw(12, kX, 0, 1 << 20) == fill('b', 1 << 20)));
}

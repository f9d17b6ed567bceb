// SPDX-License-Identifier: Apache-2.0
// Disks that open without an error and have less than they had answered for: the newest batch of
// the log does not verify, a sync lied, or the directory is an older image of itself.
#include "tests/unit/chunkd/replication/fixture.h"
#include "tests/unit/chunkd/replication/forgetful.h"

using namespace lumeofs;
using namespace lumeofs::replication_test;

namespace {

std::unique_ptr<sim::SimDisk> copy_of(sim::SimDisk& disk) {
    auto copy = std::make_unique<sim::SimDisk>();
    OpenOptions make;
    make.create = true;
    for (const std::string& path : disk.files()) {
        REQUIRE(copy->make_dirs(parent_dir(path)).is_ok());
        auto from = disk.open(path, {});
        auto to = copy->open(path, make);
        REQUIRE(from.is_ok());
        REQUIRE(to.is_ok());
        const uint64_t size = *(*from)->size();
        Bytes part(1 << 20);
        for (uint64_t at = 0; at < size; at += part.size()) {
            const size_t got = *(*from)->read_at(at, part);
            REQUIRE((*to)->write_at(at, View(part).first(got)).is_ok());
        }
        REQUIRE((*to)->sync().is_ok());
        REQUIRE(copy->sync_dir(parent_dir(path)).is_ok());
    }
    return copy;
}

// As a client: the members are asked in turn until one answers.
std::string read(Cluster& c, uint64_t chunk, uint64_t offset, uint64_t length) {
    for (int tries = 0; tries < 50; ++tries) {
        for (uint64_t node : std::vector<uint64_t>(c.metad.rows[chunk].members)) {
            const auto got = c.read(node, chunk, offset, length);
            if (got.errc == Errc::ok) return got.bytes;
        }
        c.run_for(100 * kMillisecond);
    }
    return "nobody answers";
}

}  // namespace

TEST_CASE("what one disk forgets of the newest log batch is lost nowhere") {
    for (const uint64_t node : {11, 12}) {
        INFO("forgotten by " << node);
        Cluster c;
        c.metad.chunk(kX, {11, 12, 13});
        REQUIRE(c.write(kX, 0, fill('a', 8192)) == Errc::ok);
        c.run_for(3 * kSecond);
        const Witness witness(c, node);
        REQUIRE(c.write(kX, 4096, block_of('b')) == Errc::ok);  // fsync has returned
        c.run_for(10 * kSecond);                                // and everybody knows it
        c.kill(node);
        damage_log(c, node, 'b');
        witness.put_back();
        c.start(node);
        c.wait_serving(node);
        REQUIRE(c.raw(node, kX, 4096, 4096) == block_of('a'));  // the disk says nothing
        const auto got = c.read(node, kX, 4096, 4096);
        if (got.errc == Errc::ok) CHECK(got.bytes == block_of('b'));
        CHECK((read(c, kX, 4096, 4096) == block_of('b')));
        c.run_for(3 * kSecond);
        CHECK(c.metad.rows[kX].members.size() == 2);
        for (uint64_t other : c.metad.rows[kX].members) {
            CHECK((c.raw(other, kX, 4096, 4096) == block_of('b')));
        }
        c.metad.order_fill(kX, node);
        REQUIRE(c.joined(1));
        CHECK((c.raw(node, kX, 4096, 4096) == block_of('b')));
    }
}

TEST_CASE(
    "what the primary's disk forgets before another member knows of the commit is lost nowhere") {
    Cluster c;
    c.metad.chunk(kX, {11, 12, 13});
    REQUIRE(c.write(kX, 0, block_of('a')) == Errc::ok);
    c.run_for(kSecond);
    auto before = copy_of(*c.disks[11]);
    const auto last = c.send(11, c.grant(kX, 100), 0, block_of('b'));
    REQUIRE(c.loop.run_until([&] { return last->answered; }, kSecond));
    c.metad.commit(kX, from_wire(last->reply.commit_point.get()));
    c.kill(11);
    std::swap(c.disks[11], before);
    c.start(11);
    c.wait_serving(11);
    CHECK((read(c, kX, 0, 4096) == block_of('b')));
}

TEST_CASE("an older image of a disk is not read from, and is filled again") {
    for (const uint64_t node : {11, 12}) {
        INFO("the older disk is that of " << node);
        Cluster c;
        c.metad.chunk(kX, {11, 12, 13});
        REQUIRE(c.write(kX, 0, fill('a', 100'000)) == Errc::ok);
        c.run_for(kSecond);
        c.kill(node);
        const auto image = copy_of(*c.disks[node]);
        c.start(node);
        c.wait_serving(node);
        for (uint64_t i = 0; i < 5; ++i) {
            REQUIRE(c.write(kX, i * 8192, block_of('b')) == Errc::ok);
            c.run_for(kSecond);
        }
        c.kill(node);
        c.disks[node] = copy_of(*image);
        c.start(node);
        c.wait_serving(node);
        const auto got = c.read(node, kX, 8192, 4096);
        if (got.errc == Errc::ok) CHECK(got.bytes == block_of('b'));
        CHECK((read(c, kX, 8192, 4096) == block_of('b')));
        c.run_for(3 * kSecond);
        for (uint64_t other : c.metad.rows[kX].members) {
            for (uint64_t i = 0; i < 5; ++i)
                CHECK((c.raw(other, kX, i * 8192, 4096) == block_of('b')));
        }
        CHECK(c.metad.rows[kX].members.size() == 2);
    }
}

// That a write is committed travels a moment later than the write: at that moment only the primary
// knew it.
TEST_CASE(
    "what only the primary's disk forgets is kept, though nobody else knows it was committed") {
    Cluster c;
    c.metad.chunk(kX, {11, 12, 13});
    REQUIRE(c.write(kX, 0, fill('a', 8192)) == Errc::ok);
    c.run_for(kSecond);
    c.kill(11);
    const auto image = copy_of(*c.disks[11]);
    c.start(11);
    c.wait_serving(11);
    REQUIRE(c.write(kX, 4096, block_of('b')) == Errc::ok);
    for (uint64_t node : {11, 12, 13}) c.kill(node);
    c.disks[11] = copy_of(*image);
    for (uint64_t node : {11, 12, 13}) c.start(node);
    for (uint64_t node : {11, 12, 13}) c.wait_serving(node);
    CHECK((read(c, kX, 4096, 4096) == block_of('b')));
    REQUIRE(c.write(kX, 0, block_of('c')) == Errc::ok);
    c.run_for(3 * kSecond);
    for (uint64_t node : c.metad.rows[kX].members) {
        CHECK((c.raw(node, kX, 4096, 4096) == block_of('b')));
    }
    CHECK(c.metad.rows[kX].members.size() == 3);  // nothing had to be filled
    CHECK(c.metad.hand_overs == 1);
}

// Metad need not know either: another leader may have been elected since, and no commit names the
// write.
TEST_CASE("what a disk forgets is filled again though nobody uses the chunk") {
    const std::pair<uint64_t, Nanos> cases[] = {
        {12, 0}, {11, 0}, {12, 20 * kSecond}, {11, 20 * kSecond}};
    for (const auto& forgotten : cases) {
        const uint64_t node = forgotten.first;
        const Nanos later = forgotten.second;
        INFO("forgotten by " << node << ", " << later / kSecond << " s after the write");
        Cluster c;
        c.metad.chunk(kX, {11, 12, 13});
        REQUIRE(c.write(kX, 0, fill('a', 8192)) == Errc::ok);
        c.run_for(kSecond);
        REQUIRE(c.servers[node]->store()->checkpoint_now().is_ok());  // nor in doubt in the image
        c.kill(node);
        const auto image = copy_of(*c.disks[node]);
        c.start(node);
        c.wait_serving(node);
        REQUIRE(c.write(kX, 4096, block_of('b')) == Errc::ok);
        // The members have heard that a write of the primary is committed: nobody has it in doubt.
        c.run_for((node == 11 ? 1500 * kMillisecond : 100 * kMillisecond) + later);
        c.kill(node);
        c.disks[node] = copy_of(*image);
        c.run_for(kSecond);
        c.start(node);
        c.wait_serving(node);
        c.run_for(4 * kSecond);
        std::vector<uint64_t> others{11, 12, 13};
        std::erase(others, node);
        CHECK(c.metad.rows[kX].members == others);
        c.metad.order_fill(kX, node);
        REQUIRE(c.joined(1));
        CHECK((c.raw(node, kX, 4096, 4096) == block_of('b')));
    }
}

TEST_CASE("who knows of a later write is not given the copy of a disk that has forgotten it") {
    Cluster c;
    c.metad.chunk(kX, {11, 12});
    REQUIRE(c.write(kX, 0, block_of('a')) == Errc::ok);
    REQUIRE(c.write(kX, 8192, block_of('a')) == Errc::ok);  // says that the first is committed
    c.run_for(kSecond);
    c.kill(11);
    const auto image = copy_of(*c.disks[11]);
    c.start(11);
    c.wait_serving(11);
    const auto sent = c.send(11, c.grant(kX, 100), 0, block_of('b'));
    c.run_for(kSecond);
    REQUIRE(sent->errc() == Errc::ok);
    for (uint64_t node : {11, 12}) c.kill(node);
    c.disks[11] = copy_of(*image);
    c.start(11);
    c.wait_serving(11);
    c.run_for(5 * kSecond);
    CHECK(c.read(11, kX, 0, 4096).errc == Errc::ok);  // the best there is
    auto writer = c.grant(kX, 100);
    writer.reached = std::make_unique<wire::WriteName>(*sent->reply.commit_point);
    CHECK(c.read(11, kX, 0, 4096, &writer).errc == Errc::unavailable);
    c.start(12);
    c.wait_serving(12);
    c.run_for(5 * kSecond);
    CHECK((read(c, kX, 0, 4096) == block_of('b')));
}

TEST_CASE("a member that starts alone serves what it has") {
    Cluster c;
    c.metad.chunk(kX, {11, 12, 13});
    REQUIRE(c.write(kX, 0, block_of('a')) == Errc::ok);
    REQUIRE(c.write(kX, 8192, block_of('a')) == Errc::ok);  // says that the first is committed
    c.run_for(kSecond);
    for (uint64_t node : {11, 12, 13}) c.kill(node);
    c.start(12);
    c.wait_serving(12);
    CHECK((c.read(12, kX, 0, 4096).bytes == block_of('a')));
}

namespace {

// Three members, and the images of their disks from before a last write to kX.
struct AllPutBack : Cluster {
    static constexpr uint64_t kY = 78;
    std::shared_ptr<Write> last;
    std::map<uint64_t, std::unique_ptr<sim::SimDisk>> before;

    explicit AllPutBack(const std::vector<uint64_t>& chunks = {kX}) {
        metad.knows_disks = true;
        for (uint64_t chunk : chunks) {
            metad.chunk(chunk, {11, 12, 13});
            REQUIRE(write(chunk, 0, block_of('a')) == Errc::ok);
            metad.commit(chunk);
        }
        run_for(2 * kSecond);
        for (uint64_t node : {11, 12, 13}) before[node] = copy_of(*disks[node]);
        last = send(11, grant(kX, 100), 0, block_of('b'));
        run_for(3 * kSecond);
        REQUIRE(last->errc() == Errc::ok);
    }
    void commit() { metad.commit(kX, from_wire(last->reply.commit_point.get())); }
    void put_back(const std::vector<uint64_t>& nodes) {
        for (uint64_t node : {11, 12, 13}) kill(node);
        for (uint64_t node : nodes) std::swap(disks[node], before[node]);
        for (uint64_t node : {11, 12, 13}) start(node);
        for (uint64_t node : {11, 12, 13}) wait_serving(node);
    }
    std::vector<uint64_t> members() const { return metad.rows.at(kX).members; }
};

}  // namespace

TEST_CASE("when the disks of all members are put back, older contents are an error") {
    AllPutBack c({kX, AllPutBack::kY});
    c.commit();
    c.put_back({11, 12, 13});
    CHECK(c.read(11, kX, 0, 100).errc ==
          Errc::unavailable);  // for a while: a node may be on its way back
    c.run_for(30 * kSecond);
    for (int i = 0; i < 5; ++i) {
        for (uint64_t node : {11, 12, 13}) {
            const auto got = c.read(node, kX, 0, 100);
            CHECK((got.errc == Errc::nodata || got.redirect == 11));
            CHECK(got.bytes.empty());
        }
        c.run_for(kSecond);
    }
    auto write = c.send(11, c.grant(kX, 100), 4096, block_of('c'));
    c.run_for(kSecond);
    CHECK(write->errc() == Errc::nodata);
    CHECK(c.members() ==
          std::vector<uint64_t>{11, 12, 13});  // nobody is given up: it may get its disk again
    CHECK((c.servers[11]->driver()->lost_chunks() == std::set<ChunkId>{ChunkId{kX}}));

    // Chunks that were not written to since are whole.
    CHECK((read(c, AllPutBack::kY, 0, 4096) == block_of('a')));

    // And one member with its own disk is enough.
    c.kill(13);
    std::swap(c.disks[13], c.before[13]);
    c.start(13);
    c.wait_serving(13);
    c.run_for(10 * kSecond);
    CHECK((read(c, kX, 0, 4096) == block_of('b')));
    for (uint64_t node : {11, 12, 13}) CHECK(c.servers[node]->driver()->lost_chunks().empty());
}

TEST_CASE("who is away and may have the newest copy is waited for, and people hear of it") {
    AllPutBack c;
    c.commit();
    for (uint64_t node : {11, 12, 13}) c.kill(node);
    for (uint64_t node : {11, 12}) std::swap(c.disks[node], c.before[node]);
    for (uint64_t node : {11, 12}) c.start(node);
    for (uint64_t node : {11, 12}) c.wait_serving(node);
    CHECK(c.read(11, kX, 0, 100).errc == Errc::unavailable);
    c.run_for(60 * kSecond);
    CHECK(c.read(11, kX, 0, 100).errc == Errc::unavailable);
    CHECK(c.servers[11]->driver()->lost_chunks().size() == 1);
    CHECK(c.members() == std::vector<uint64_t>{11, 12, 13});
    c.start(13);
    c.wait_serving(13);
    c.run_for(5 * kSecond);
    CHECK((read(c, kX, 0, 4096) == block_of('b')));
}

TEST_CASE("so is one that was taken out meanwhile, also if its disk is in doubt") {
    AllPutBack c;
    c.commit();
    c.put_back({11, 12, 13});
    c.metad.change_members(kX, {11, 12});
    c.run_for(5 * kSecond);
    c.kill(13);
    std::swap(c.disks[13], c.before[13]);
    for (auto& [disk, log] : c.metad.nodes[13].logs) {
        log += 1000;  // the older disk has gone on since
    }
    c.start(13);
    c.wait_serving(13);
    c.metad.order_fill(kX, 13);
    c.run_for(10 * kSecond);
    CHECK((read(c, kX, 0, 4096) == block_of('b')));
    for (uint64_t node : {11, 12, 13}) CHECK(c.servers[node]->driver()->lost_chunks().empty());
}

TEST_CASE("what was acknowledged and not committed makes no copy unreadable") {
    AllPutBack c;
    SUBCASE("all disks were put back") { c.put_back({11, 12, 13}); }
    SUBCASE("none was, and all are in doubt") {
        c.commit();
        for (auto& [node, known] : c.metad.nodes) {
            for (auto& [disk, log] : known.logs) log += 1000;
        }
        c.put_back({});
    }
    SUBCASE("one member has its disk") {
        c.commit();
        c.put_back({11, 12});
    }
    c.run_for(5 * kSecond);
    const std::string got = read(c, kX, 0, 4096);
    const bool committed = c.metad.rows[kX].reached->sequence() > 1;
    CHECK((got == block_of('b') || (got == block_of('a') && !committed)));
    for (uint64_t node : {11, 12, 13}) CHECK(c.servers[node]->driver()->lost_chunks().empty());
}

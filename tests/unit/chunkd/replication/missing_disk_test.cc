// SPDX-License-Identifier: Apache-2.0
// Chunkds that start before all their disks are mounted.
#include "chunkd/store/disk_set.h"
#include "tests/unit/chunkd/replication/fixture.h"

namespace lumeofs::replication_test {
namespace {

// Servers with two disks each, on which chunk kX has one acknowledged write.
struct LateDisks : Cluster {
    LateDisks() : Cluster(3, {"/one", "/two"}) {
        metad.chunk(kX, {11, 12, 13});
        REQUIRE(write(kX, 0, fill('a')) == Errc::ok);
        run_for(kSecond);
    }
    void commit() { metad.commit(kX, replica(11, kX)->applied()); }
    // The servers come back without the disk that holds the chunk.
    void restart_without_disk(const std::vector<uint64_t>& nodes) {
        for (const uint64_t node : nodes) {
            late[node] = servers[node]->store()->list({}, 1).at(0).disk;
            kill(node);
            move_files(node, data_dirs[late[node]], "/unmounted");
        }
        for (const uint64_t node : nodes) start(node);
        for (const uint64_t node : nodes) wait_serving(node);
    }
    void mount(uint64_t node) { move_files(node, "/unmounted", data_dirs[late[node]]); }
    void move_files(uint64_t node, const std::string& from, const std::string& to) {
        sim::SimDisk& disk = *disks[node];
        for (const std::string& path : disk.files(from + "/")) {
            const std::string target = to + path.substr(from.size());
            REQUIRE(disk.make_dirs(parent_dir(target)).is_ok());
            REQUIRE(disk.rename(path, target).is_ok());
        }
        disk.lose_tree(from);
    }
    // The store's part of `lumeofs disk remove`.
    void remove_disk(uint64_t node) {
        store::DiskSet set(*servers[node]->store(), [] {});
        bool closed = false;
        set.close(late[node], [&closed] { closed = true; });
        REQUIRE(loop.run_until([&closed] { return closed; }, kSecond));
    }
    void check_write_waits() {
        const auto append = send(11, grant(kX, 100), 6000, fill('b'));
        run_for(75 * kSecond);
        CHECK(!append->answered);
        CHECK(servers[11]->driver()->lost_chunks().empty());
        CHECK(servers[11]->driver()->chunks_awaiting_disk().size() == 1);
    }

    std::map<uint64_t, uint32_t> late;  // disk numbers by node
};

TEST_CASE("missing disks: a write waits, and arrives once they are mounted") {
    LateDisks c;
    SUBCASE("after a commit") { c.commit(); }
    SUBCASE("before the first commit") {}
    c.restart_without_disk({11, 12, 13});
    c.check_write_waits();

    for (const uint64_t node : {11, 12, 13}) c.mount(node);
    c.run_for(5 * kSecond);
    REQUIRE(c.write(kX, 6000, fill('b')) == Errc::ok);
    CHECK(c.read(c.metad.rows[kX].members.front(), kX, 5999, 2).bytes == "ab");
    CHECK(c.metad.went_on == 0);
    CHECK(c.servers[11]->driver()->chunks_awaiting_disk().empty());
}

TEST_CASE("missing disks: the wait ends when the last one is removed") {
    uint64_t last = 0;
    SUBCASE("the primary's") { last = 11; }
    SUBCASE("another member's") { last = 13; }
    LateDisks c;
    c.commit();
    c.restart_without_disk({11, 12, 13});
    for (const uint64_t node : {11, 12, 13}) {
        if (node != last) c.remove_disk(node);
    }
    c.check_write_waits();

    c.remove_disk(last);
    c.run_for(35 * kSecond);
    CHECK(c.read(11, kX, 0, 100).errc == Errc::nodata);
    CHECK(c.servers[11]->driver()->lost_chunks().size() == 1);
    CHECK(c.servers[11]->driver()->chunks_awaiting_disk().empty());
}

TEST_CASE("missing disks: no write waits while other members have the chunk") {
    for (const uint64_t node : {11, 13}) {
        LateDisks c;
        c.commit();
        c.restart_without_disk({node});
        const Nanos began = c.loop.now();
        REQUIRE(c.write(kX, 6000, fill('b')) == Errc::ok);
        CHECK(c.loop.now() - began < 5 * kSecond);
        CHECK(std::ranges::count(c.metad.rows[kX].members, node) == 0);
    }
}

TEST_CASE("missing disks: shards count as gone only after the removal") {
    LateDisks c;
    c.restart_without_disk({11, 12, 13});
    c.run_for(3 * kSecond);
    c.metad.chunk(kX + 1, {11, 12, 13}).stripe =
        to_wire_ptr(Stripe{ChunkId{kX + 2}, 2, 2, {NodeId{11}, NodeId{12}, NodeId{13}}});
    CHECK(c.read(11, kX + 1, 0, 100).errc == Errc::unavailable);
    for (const uint64_t node : {11, 12}) c.remove_disk(node);
    CHECK(c.read(11, kX + 1, 0, 100).errc == Errc::corrupt);
}

}  // namespace
}  // namespace lumeofs::replication_test

// SPDX-License-Identifier: Apache-2.0
// Members whose disks have no room left while others have [20].
#include "tests/unit/chunkd/replication/fixture.h"

using namespace lumeofs;
using namespace lumeofs::replication_test;

namespace {

constexpr uint64_t kPiece = 1 << 20;

struct Full : Cluster {
    Full() {
        metad.chunk(kX, {11, 12, 13});
        REQUIRE(write(kX, 0, fill('a', kPiece)) == Errc::ok);
    }
    // Home space that was made already is used up first.
    void fill_disk(uint64_t node) {
        disks[node]->set_capacity(1 << 20);
        run_for(3 * kSecond);
    }
    Errc write_all(char byte) {
        for (uint64_t at = kPiece; at < 24 * kPiece; at += kPiece) {
            if (Errc e = write(kX, at, fill(byte, kPiece)); e != Errc::ok) return e;
        }
        return Errc::ok;
    }
    void check(char byte) {
        const uint64_t primary = metad.rows[kX].members.front();
        CHECK(read(primary, kX, 0, 100).bytes == fill('a', 100));
        for (uint64_t at = kPiece; at < 24 * kPiece; at += kPiece) {
            CHECK(read(primary, kX, at, 100).bytes == fill(byte, 100));
        }
    }
};

}  // namespace

TEST_CASE("a write goes on without the member that has no room for it") {
    Full c;
    SUBCASE("the primary") {
        c.fill_disk(11);
        CHECK(c.write_all('b') == Errc::ok);
        CHECK(c.metad.rows[kX].members == std::vector<uint64_t>{12, 13});
    }
    SUBCASE("another") {
        c.fill_disk(13);
        CHECK(c.write_all('b') == Errc::ok);
        CHECK(c.metad.rows[kX].members == std::vector<uint64_t>{11, 12});
    }
    c.check('b');
}

TEST_CASE(
    "when nobody has room the program is told so soon, and what is there can be overwritten") {
    Full c;
    for (uint64_t node : {11, 12, 13}) c.fill_disk(node);
    const Nanos began = c.loop.now();
    CHECK(c.write_all('b') == Errc::nospc);
    CHECK(c.write(kX, 40 * kPiece, fill('c', kPiece)) == Errc::nospc);
    CHECK(c.loop.now() - began < 20 * kSecond);
    CHECK(c.write(kX, 0, fill('d', kPiece)) == Errc::ok);
    CHECK(c.read(c.metad.rows[kX].members.front(), kX, 0, 100).bytes == fill('d', 100));
    for (uint64_t node : {11, 12, 13}) c.disks[node]->set_capacity(uint64_t{64} << 30);
    c.run_for(3 * kSecond);
    CHECK(c.write_all('e') == Errc::ok);
}

// Another program has taken all that the log would have needed.
TEST_CASE("without room for the log either, a program is told so and does not wait for ever") {
    Full c;
    for (uint64_t node : {11, 12, 13}) c.fill_disk(node);
    for (size_t length : {kPiece, size_t{1000}}) {
        for (Errc errc = Errc::ok; errc == Errc::ok;) errc = c.write(kX, 0, fill('d', length));
    }
    for (int i = 0; i < 3; ++i) {
        c.metad.change_members(kX, c.metad.rows[kX].members);  // an epoch to be written down
        const Nanos began = c.loop.now();
        CHECK(c.write(kX, 0, fill('d', 1000)) == Errc::nospc);
        CHECK(c.loop.now() - began < 8 * kSecond);
    }
    for (uint64_t node : {11, 12, 13}) c.disks[node]->set_capacity(uint64_t{64} << 30);
    c.run_for(3 * kSecond);
    CHECK(c.write(kX, 0, fill('e', kPiece)) == Errc::ok);
    CHECK(c.read(c.metad.rows[kX].members.front(), kX, 0, 100).bytes == fill('e', 100));
}

TEST_CASE("a member without room for the writes in doubt does not keep programs waiting") {
    Full c;
    for (uint64_t node : {12, 13}) c.fill_disk(node);
    while (c.write(kX, 0, fill('d', kPiece)) == Errc::ok) {
    }
    c.metad.change_members(kX, c.metad.rows[kX].members);  // the primary must settle them
    const Nanos began = c.loop.now();
    CHECK(c.write(kX, 0, fill('d', kPiece)) == Errc::nospc);
    CHECK(c.loop.now() - began < 8 * kSecond);
    for (uint64_t node : {12, 13}) c.disks[node]->set_capacity(uint64_t{64} << 30);
    c.run_for(3 * kSecond);
    CHECK(c.write(kX, 0, fill('e', kPiece)) == Errc::ok);
    CHECK(c.read(c.metad.rows[kX].members.front(), kX, 0, 100).bytes == fill('e', 100));
}

TEST_CASE("a snapshot read of a write that has no room on a member fails instead of waiting") {
    Full c;
    for (uint64_t node : {12, 13}) c.fill_disk(node);
    while (c.write(kX, 0, fill('d', kPiece)) == Errc::ok) {
    }
    const auto read_snapshot = [&] { return c.read(11, kX, 0, 100, nullptr, true); };
    SUBCASE("in the same epoch") {}
    SUBCASE("in a new epoch") { c.metad.change_members(kX, {11, 12, 13}); }
    c.run_for(3 * kSecond);
    CHECK(read_snapshot().errc == Errc::nospc);
    for (uint64_t node : {12, 13}) c.disks[node]->set_capacity(uint64_t{64} << 30);
    c.run_for(3 * kSecond);
    CHECK(read_snapshot().bytes == fill('d', 100));
}

// SPDX-License-Identifier: Apache-2.0
// All other members are dead: what is known to be committed is read, and nobody is bothered with
// what must wait.
#include "tests/unit/chunkd/replication/fixture.h"

using namespace lumeofs;
using namespace lumeofs::replication_test;

namespace {

// Kills all at once and starts one again.
void leave_alone(Cluster& c, uint64_t left) {
    for (auto& [node, disk] : c.disks) c.kill(node);
    c.start(left);
    c.wait_serving(left);
    c.run_for(5 * kSecond);
}

}  // namespace

TEST_CASE("the last write before all died is read from one member if a client has committed it") {
    Cluster c;
    c.metad.chunk(1, {11, 12});
    REQUIRE(c.write(1, 0, block_of('a')) == Errc::ok);
    const auto last = c.send(11, c.grant(1, 100), 0, block_of('b'));
    REQUIRE(c.loop.run_until([&] { return last->answered; }, kSecond));
    const WriteName name = from_wire(last->reply.commit_point.get());
    SUBCASE("committed") {
        c.metad.commit(1, name);
        leave_alone(c, 11);
        CHECK((c.read(11, 1, 0, 4096).bytes == block_of('b')));
    }
    SUBCASE("committed, and another member is left") {
        c.metad.commit(1, name);
        leave_alone(c, 12);
        c.metad.change_members(1, {12, 11});
        CHECK((c.read(12, 1, 0, 4096).bytes == block_of('b')));
        CHECK((c.read(12, 1, 0, 4096, nullptr, true).bytes == block_of('b')));  // in a snapshot
    }
    SUBCASE("only the one before: who is away may know better") {
        c.metad.commit(1, {name.epoch, name.incarnation, name.sequence - 1});
        leave_alone(c, 11);
        CHECK(c.read(11, 1, 0, 4096).errc == Errc::unavailable);
    }
}

TEST_CASE("chunks that cannot be settled are told of once, and go on when the others are back") {
    Cluster c(2);
    constexpr uint64_t kChunks = 50;
    for (uint64_t id = 1; id <= kChunks; ++id) {
        c.metad.chunk(id, {11, 12});
        REQUIRE(c.write(id, 0, block_of('a')) == Errc::ok);
    }
    leave_alone(c, 11);
    for (uint64_t id = 1; id <= kChunks; ++id) CHECK(c.read(11, id, 0, 10).errc != Errc::timeout);
    c.run_for(10 * kSecond);
    const uint64_t complaints = c.metad.complaints;
    CHECK(complaints >= kChunks);
    c.run_for(60 * kSecond);
    CHECK(c.metad.complaints == complaints);
    c.start(12);
    c.wait_serving(12);
    for (uint64_t id = 1; id <= kChunks; ++id) CHECK(c.write(id, 0, block_of('b')) == Errc::ok);
}

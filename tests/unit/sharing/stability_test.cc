// SPDX-License-Identifier: Apache-2.0
// The undecided write of a crashed client never changes a snapshot, or a clone made from it [100].
#include "tests/unit/sharing/fixture.h"

namespace lumeofs::client_test {
namespace {

// The client dies with the primary, and of the others only the last member has its write.
std::vector<NodeId> leave_undecided_write(Image& f, bool is_its_first = false) {
    const metad::ChunkRow row = f.row();
    const std::vector<NodeId>& members = row.members;
    {
        TestClient writer(f.cluster, 99);
        writer.start();
        const HandleId handle = writer.open(f.ino)->handle;
        if (!is_its_first) {
            REQUIRE(writer.write(handle, 0, {1}).is_ok());
            REQUIRE(writer.fsync(handle).is_ok());
        }
        f.cluster.run_for(kSecond);  // the members learn that it is committed
        f.cluster.network.block(f.process(members[0]).id, f.process(members[1]).id);
        const auto sync = [&](const auto&) {
            writer.vfs->fsync({}, handle, false, [](const Status&) {});
        };
        writer.vfs->write({}, handle, 0, Buffer::copy_of(random_bytes(5, kBlockSize)), sync);
        const auto end = [&](size_t i) { return f.store(members[i]).meta(row.id)->applied; };
        REQUIRE(f.cluster.run_until([&] { return end(2) > end(1); }, 3 * kSecond));
        f.kill(members[0]);
    }

    f.cluster.run_for(6 * kSecond);  // its lease

    // Otherwise repair would settle the write first.
    const ApiRequest request{"POST", "/nodes/" + members[0].to_string() + "/maintenance"};
    REQUIRE(f.cluster.admin(request).is_ok());
    f.snapshot();
    return members;
}

TEST_CASE("stability: a member that was silent during the first read changes nothing") {
    Image f(3, 16 * kBlockSize);
    const std::vector<NodeId> members = leave_undecided_write(f);
    f.cluster.network.block(f.process(members[1]).id, f.process(members[2]).id);
    const Bytes first = *f.read({".snap", "0", "image"}, 0, kImageSize);
    f.cluster.network.unblock(f.process(members[1]).id, f.process(members[2]).id);
    f.cluster.run_for(15 * kSecond);
    CHECK(f.has({".snap", "0", "image"}, first));
}

TEST_CASE("stability: a copy-on-write starts from what the snapshot shows") {
    Image f(3, 16 * kBlockSize);
    leave_undecided_write(f);
    REQUIRE(f.write(8 * kBlockSize, {1}).is_ok());
    const Bytes copied = *f.read({"image"}, 0, kBlockSize);
    CHECK((*f.read({".snap", "0", "image"}, 0, kBlockSize) == copied));
}

TEST_CASE("stability: a copy-on-write gets past a partitioned primary of its origin") {
    Image f(3, 16 * kBlockSize);
    f.snapshot();
    const std::vector<NodeId> members = f.row().members;
    for (const size_t i : {1u, 2u}) {
        f.cluster.network.block(f.process(members[0]).id, f.process(members[i]).id);
        f.cluster.network.block(f.process(members[i]).id, f.process(members[0]).id);
    }
    REQUIRE(f.write(0, {1}).is_ok());
    f.check();
}

void make_clone(Image& f) {
    const Opened from = *f.client.open(f.ino, 0), to = *f.client.create("clone");
    const auto copy = [&](auto done) {
        f.client.vfs->copy_file_range({}, from.handle, 0, to.handle, 0, f.bytes.size(), done);
    };
    REQUIRE(*f.client.wait<uint64_t>(copy) == f.bytes.size());
    REQUIRE(f.row().references == 2);
}

TEST_CASE("stability: a clone shows the same as the snapshot") {
    Image f(3, 3 * kImageSize);
    bool is_first_write = false;
    SUBCASE("after a later write of the client") {}
    SUBCASE("after its first, which tells one member nothing of it") { is_first_write = true; }
    leave_undecided_write(f, is_first_write);
    make_clone(f);
    const Bytes cloned = *f.read({"clone"}, 0, kBlockSize);
    CHECK(f.has({".snap", "0", "image"}, cloned));
}

TEST_CASE("stability: after any client's crash, members serve clones once they match the primary") {
    Image f(3, 5 * kImageSize);
    make_clone(f);
    TestClient other(f.cluster, 99);
    other.start();
    other.lose_session();
    f.cluster.run_for(2 * kBeat);
    const std::vector<NodeId> members = f.row().members;
    const auto stats = [&](size_t i) { return f.process(members[i]).chunkd->driver()->stats(); };
    SUBCASE("without redirects") {
        CHECK(f.has({"clone"}, f.bytes));
        for (const size_t i : {1u, 2u}) {
            CHECK(stats(i).reads > 0);
            CHECK(stats(i).redirects == 0);
        }
    }
    SUBCASE("and the last replica serves when the others are gone") {
        for (const size_t i : {0u, 1u}) f.kill(members[i]);
        const Nanos killed = f.cluster.now();
        CHECK(f.has({"clone"}, f.bytes));
        CHECK(f.cluster.now() - killed < 10 * kSecond);
    }
}

}  // namespace
}  // namespace lumeofs::client_test

// SPDX-License-Identifier: Apache-2.0
// A block without any good copy costs only that block.
#include "tests/unit/sharing/fixture.h"

namespace lumeofs::client_test {
namespace {

void check_only_first_block_is_lost(Image& f) {
    REQUIRE(f.write(kImageSize / 2, random_bytes(7, 800)).is_ok());
    CHECK(f.read({"image"}, 0, 1).code() == Errc::io);
    REQUIRE(f.write(0, random_bytes(8, kBlockSize)).is_ok());
    CHECK(f.has({"image"}, f.bytes));
}

// Writes a zero far behind the end, runs `trouble` during the fsync, and waits for its success.
void append_during(Image& f, const Task& trouble) {
    const HandleId handle = f.client.open(f.ino)->handle;
    REQUIRE(f.client.write(handle, kImageSize / 2, Bytes(1)).is_ok());
    f.bytes.resize(kImageSize / 2 + 1);
    const auto synced = std::make_shared<std::optional<Status>>();
    f.client.vfs->fsync({}, handle, false, [synced](const Status& status) { *synced = status; });
    trouble();
    REQUIRE(f.cluster.eventually([&] { return synced->has_value(); }));
    CHECK(synced->value_or(Status(Errc::timeout)).is_ok());
    REQUIRE(f.client.close(handle).is_ok());
}

TEST_CASE("lost block: a shard is rebuilt, and the coded chunk can be written") {
    Image f(4);
    f.encode("ec:2+1");
    const std::vector<NodeId> holders = f.row().holders();
    f.kill(holders[2]);
    f.damage_first_block(holders[0]);
    f.await_without(holders[2]);
    check_only_first_block_is_lost(f);
}

TEST_CASE("lost block: a returning holder restores what the rebuilt shard lacks") {
    Image f(4);
    f.encode("ec:2+1");
    const std::vector<NodeId> holders = f.row().holders();
    f.kill(holders[2]);
    f.damage_first_block(holders[0]);
    f.await_without(holders[2]);
    CHECK(f.read({"image"}, 0, 1).code() == Errc::io);
    f.start(holders[2]);
    REQUIRE(f.cluster.eventually([&] { return f.state().totals().garbage == 0; }));
    f.check();
}

TEST_CASE("lost block: a shared chunk can be written") {
    Image f(3);
    // A unit with a hole is copied rather than shared.
    const HandleId handle = f.client.open(f.ino)->handle;
    REQUIRE(f.client.punch(handle, kFallocatePunchHole | kFallocateKeepSize, kBlockSize, kBlockSize)
                .is_ok());
    REQUIRE(f.client.close(handle).is_ok());
    std::fill_n(&f.bytes[kBlockSize], kBlockSize, 0);
    f.snapshot();
    f.cluster.run_for(3 * kSecond);
    const std::vector<NodeId> members = f.row().members;
    for (const NodeId node : members) f.damage_first_block(node);
    f.cluster.run_for(3 * kSecond);
    check_only_first_block_is_lost(f);
}

TEST_CASE("lost block: a file that is truncated inside it can be written") {
    Image f(3);
    f.cluster.run_for(3 * kSecond);
    const std::vector<NodeId> members = f.row().members;
    for (const NodeId node : members) f.damage_first_block(node);
    f.cluster.run_for(3 * kSecond);
    REQUIRE(f.client.truncate(f.ino, 100).is_ok());
    f.bytes.resize(100);
    append_during(f, [] {});
    // The lost block must survive a replay of the log.
    for (const NodeId node : members) f.kill(node);
    for (const NodeId node : members) f.start(node);
    check_only_first_block_is_lost(f);
}

TEST_CASE("lost block: an unfinished clone takes its damaged last block from the origin again") {
    Image f(3);
    f.snapshot();
    REQUIRE(f.client.truncate(f.ino, 100).is_ok());
    f.bytes.resize(100);
    append_during(f, [&] {
        const auto is_copying = [&] {
            const metad::ChunkRow row = f.row();
            const auto meta = f.store(row.members[0]).meta(row.id);
            return row.origin && meta && meta->length == 100;
        };
        REQUIRE(f.cluster.run_until(is_copying, 10 * kSecond));
        const std::vector<NodeId> members = f.row().members;
        f.cluster.kill_metad(0);
        f.cluster.run_for(kSecond);
        // Only the clone has zeros behind these 100 bytes.
        for (const NodeId node : members) f.damage(node, View(f.bytes).first(200));
        f.cluster.start_metad(0);
    });
    f.check();
}

TEST_CASE("lost block: a chunk whose checksums are lost everywhere gets a new replica") {
    Image f(4, 2 * kImageSize);
    f.cluster.run_for(3 * kSecond);
    const metad::ChunkRow row = f.row();
    Bytes sum(8);
    put_le(sum.data(), f.store(row.members[0]).block_checksums(row.id, 0, 1)->front());
    f.kill(row.members[2]);
    for (const size_t i : {0u, 1u}) {
        // The newest group of the index would count as torn, and be replayed.
        REQUIRE(f.store(row.members[i]).checkpoint_now().is_ok());
        f.damage(row.members[i], sum, "/index/");
    }
    f.await_without(row.members[2]);
    CHECK(f.read({"image"}, 0, 1).code() == Errc::io);
    CHECK(f.has({"image"}, f.bytes, kImageSize));
}

TEST_CASE("lost block: reads do not wait for holders of shards that were removed") {
    Image f(3);
    f.encode("ec:2+1");
    const std::vector<NodeId> holders = f.row().holders();
    for (const size_t i : {0u, 2u}) f.kill(holders[i]);
    for (const size_t i : {0u, 2u}) f.remove(holders[i]);
    CHECK(f.read({"image"}, 0, 1).code() == Errc::io);
    CHECK(f.has({"image"}, f.bytes, kImageSize / 2));
}

}  // namespace
}  // namespace lumeofs::client_test

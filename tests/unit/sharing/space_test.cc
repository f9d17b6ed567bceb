// SPDX-License-Identifier: Apache-2.0
// Snapshots and clones stay shared through repair, moves and erasure coding.
#include <cstdlib>

#include "chunkd/store/disk/sharing.h"
#include "chunkd/store/files/geometry.h"
#include "tests/unit/sharing/fixture.h"

namespace lumeofs::client_test {
namespace {

TEST_CASE("space: the first write after a snapshot does not read the chunk") {
    Image f(3, 5 * kImageSize + 8);
    const std::vector<NodeId> members = f.row().members;
    f.add_versions(3);
    for (const NodeId node : members) {
        CHECK(f.store(node).stats().read_bytes == 0);
        CHECK(f.store(node).stats().shared_bytes > 14 * kImageSize);
    }
    // Once from the log, and once from the index.
    for (int round = 0; round < 2; ++round) {
        for (const NodeId node : members) f.cluster.servers().crash(f.process(node), true);
        for (const NodeId node : members) f.start(node);
        CHECK(f.has({"image"}, f.bytes));
        f.cluster.run_for(3 * kSecond);
        for (const NodeId node : members) REQUIRE(f.store(node).checkpoint_now().is_ok());
    }
    const Bytes identity = f.process(members[0]).disk->content("/data/store/identity");
    CHECK(as_text(identity).starts_with("format 6"));
}

TEST_CASE("space: a member without the origin gets its data") {
    Image f(4, 3 * kImageSize);
    f.snapshot();
    f.kill(f.row().members[1]);
    f.cluster.run_for(6 * kSecond);
    REQUIRE(f.write(0, random_bytes(9, 8)).is_ok());
    REQUIRE(f.row().members.size() == 3);
    for (const NodeId node : f.row().members) {
        const auto blocks = f.store(node).read(f.row().id, 2 * kImageSize, kImageSize);
        CHECK(as_text(blocks->data.view()) == as_text(View(f.bytes).last(kImageSize)));
    }
}

TEST_CASE("space: repair and decommissioning keep versions shared, without blocking") {
    Image f(7);
    SUBCASE("one disk each") {}
    SUBCASE("three disks each") { f.add_disks(); }
    f.add_versions(15);
    const uint64_t before = f.used();
    const std::vector<NodeId> old = f.row().members;
    uint64_t sent = 0;
    f.cluster.network.inspect = [&sent](auto, auto, Frame& frame) {
        if (frame.method == static_cast<uint16_t>(Method::copy_blocks))
            sent += frame.payload.size();
        return sim::Fate();
    };
    f.kill(old[1]);
    f.await_without(old[1]);
    CHECK(f.used() <= before * 12 / 10);
    CHECK(sent < 10 * kImageSize);  // eight copies begin at once
    f.order("POST", old[0], "/decommission");
    f.await_without(old[0]);
    CHECK(f.used() <= before * 12 / 10);
    for (const NodeId node : f.row().members)
        CHECK(f.store(node).stats().blocking_calls <= f.store(old[2]).stats().blocking_calls);
    f.cluster.network.inspect = {};
    f.kill(old[2]);
    f.check();
}

TEST_CASE("space: a rebalance moves a family as a whole") {
    Image f(4);
    f.add_versions(6);
    const NodeId empty = f.row().members[0];
    f.order("POST", empty, "/decommission");
    f.await_without(empty);
    for (uint64_t i = 0; i < 3; ++i)
        f.client.written(std::to_string(i), random_bytes(i, kImageSize));
    f.cluster.run_for(70 * kSecond);
    const uint64_t before = f.used();
    f.order("DELETE", empty, "/decommission");
    REQUIRE(f.cluster.admin({"POST", "/rebalance/start"}).is_ok());
    const ChunkId family = f.row().family;
    f.await_all([&](const metad::ChunkRow& one) {
        return one.family_id() != family ||
               (one.members.size() == 3 && std::ranges::count(one.members, empty) == 1);
    });
    CHECK(f.used() <= before);
    f.check();
}

TEST_CASE("space: erasure coding and the repair of shards keep versions shared") {
    Image f(9);
    SUBCASE("one disk each") {}
    SUBCASE("three disks each") { f.add_disks(); }
    f.add_versions(5);
    f.snapshot();
    REQUIRE(f.write(kImageSize / 2, random_bytes(9, 80'000)).is_ok());
    const uint64_t replicated = f.used();
    f.encode("ec:4+2");
    const uint64_t coded = f.used();
    CHECK(coded < replicated * 3 / 4);
    f.add_versions(1);
    f.await_all(&metad::ChunkRow::is_coded);
    const NodeId dead = f.row().holders()[1];
    f.kill(dead);
    f.await_without(dead);
    CHECK(f.used() <= coded * 11 / 10);
    f.kill(f.row().holders()[0]);
    f.check();
}

TEST_CASE("space: versions stay shared on a disk that was rolled back") {
    Image f(3, 8 * kImageSize);  // the shards share one unit of their checksum tables
    f.add_versions(8);
    SUBCASE("replicas") {}
    SUBCASE("shards") { f.encode("ec:2+1"); }
    const NodeId node = f.row().holders()[1];
    REQUIRE(f.store(node).checkpoint_now().is_ok());
    const auto older = f.process(node).disk->image();
    f.client.written("newer", random_bytes(1, kImageSize));
    f.cluster.run_for(30 * kSecond);
    REQUIRE(f.store(node).checkpoint_now().is_ok());
    const uint64_t before = f.used();
    f.kill(node);
    f.process(node).disk->restore(*older);
    f.start(node);
    const ChunkId newest = f.row().stripe ? f.row().stripe->id : f.row().id;
    const auto is_doubted = [&] {
        return f.process(node).chunkd->store() && f.store(node).doubt(newest) != store::Doubt::none;
    };
    REQUIRE(f.cluster.run_until(is_doubted, kMinute));
    REQUIRE(f.cluster.eventually([&] { return !is_doubted(); }));
    f.cluster.run_for(30 * kSecond);
    REQUIRE(f.store(node).checkpoint_now().is_ok());  // units in the log do not count
    CHECK(f.used() == before);
    f.check();
}

TEST_CASE("space: versions share the repair of data that was damaged in all of them") {
    uint64_t step = 0;
    bool is_coded = false;
    SUBCASE("every block of a replica") { step = 1; }
    SUBCASE("every block of a shard") {
        step = 1;
        is_coded = true;
    }
    // Every fifth block: each position in a unit occurs.
    SUBCASE("single blocks of a replica") { step = 5; }
    SUBCASE("single blocks of a shard") {
        step = 5;
        is_coded = true;
    }
    Image f(3, 3 * kImageSize);
    f.add_versions(8);
    if (is_coded) f.encode("ec:2+1");
    const NodeId node = f.row().holders()[1];
    REQUIRE(f.store(node).checkpoint_now().is_ok());
    const uint64_t before = f.used();
    f.kill(node);
    sim::SimDisk& disk = *f.process(node).disk;
    for (const std::string& path : disk.files("/home/")) {
        if (step == 1) disk.blank(path, 0);
        for (uint64_t at = 0; step > 1 && at < disk.size_of(path); at += step * kBlockSize)
            disk.flip_bit(path, at, 1);
    }
    f.start(node);
    f.cluster.run_for(3 * kSecond);
    REQUIRE(!f.store(node).scrub(UINT32_MAX).empty());
    const uint64_t scrubbed = f.store(node).stats().blocking_calls;
    REQUIRE(f.cluster.eventually([&] { return f.store(node).quarantine().empty(); }));
    if (!is_coded && step > 1) CHECK(f.store(node).stats().blocking_calls == scrubbed);
    if (step > 1) REQUIRE(f.store(node).scrub(UINT32_MAX).empty());
    REQUIRE(f.cluster.eventually([&] { return f.store(node).scrub(UINT32_MAX).empty(); }));
    REQUIRE(f.store(node).checkpoint_now().is_ok());
    CHECK(f.used() <= before * 11 / 10);
    f.kill(f.row().holders()[0]);
    f.check();
}

TEST_CASE("space: a repair leaves a shared unit even if it has become readable again") {
    Image f(3);
    f.add_versions(2);
    const ChunkId id = f.row().id;
    store::ChunkStore& chunks = f.store(f.row().members[1]);
    REQUIRE(chunks.checkpoint_now().is_ok());
    constexpr uint32_t kUnit = 64;
    store::BlockData blocks = *chunks.read(id, kUnit * store::kUnitBytes, store::kUnitBytes);
    const auto location = [&] { return store::Sharing::locations(chunks, id, kUnit, 1).front(); };
    const uint64_t shared = location();
    blocks.deduplicate = true;
    for (const bool is_repair : {false, true}) {
        blocks.replaces_bad = is_repair;
        REQUIRE(chunks.rewrite_blocks(id, blocks, chunks.meta(id)->applied, 0, {}).is_ok());
        CHECK((location() != shared) == is_repair);
    }
    f.check();
}

TEST_CASE("space: a chunk is not coded while a clone would keep its replicas") {
    Image f(3, 3 * kImageSize);
    f.clone("clone", {1});
    const uint64_t before = f.used();
    f.set_policy("ec:2+1,cold=0", f.ino);
    f.cluster.run_for(40 * kSecond);
    CHECK_FALSE(f.row().is_coded());
    f.encode("ec:2+1");
    CHECK(f.used() < before * 6 / 10);
}

TEST_CASE("space: a file that grows under snapshots is coded only when that saves space") {
    Image f(6);
    for (uint64_t i = 0; i < 4; ++i) {
        f.snapshot();
        REQUIRE(f.write(f.bytes.size(), random_bytes(2 + i, kImageSize / 8)).is_ok());
        f.set_policy("ec:4+2,cold=0");
        f.cluster.run_for(15 * kSecond);
        CHECK(f.used() <= 3 * f.bytes.size());
    }
    f.snapshot();
    REQUIRE(f.write(f.bytes.size(), random_bytes(9, 10 * kImageSize)).is_ok());
    f.await_all(&metad::ChunkRow::is_coded);
    CHECK(f.used() < 3 * f.bytes.size());
    CHECK(f.has({".snap", "1", "image"}, f.snapshots[1]));
}

TEST_CASE("space: a rebalance spreads clones that have diverged") {
    Image f(4, 3 * kImageSize);
    const NodeId empty = f.spare();
    for (uint64_t i = 0; i < 3; ++i)
        f.clone(std::to_string(i), random_bytes(2 + i, f.bytes.size()));
    REQUIRE(f.store(empty).chunk_count() == 0);
    REQUIRE(f.cluster.admin({"POST", "/rebalance/start"}).is_ok());
    f.cluster.run_for(30 * kSecond);
    CHECK(f.store(empty).chunk_count() == 3);
}

TEST_CASE("space: no move of a family begins after the rebalance was stopped") {
    Image f(4);
    f.add_versions(20);
    const NodeId empty = f.spare();
    f.kill(empty);
    f.cluster.run_for(7 * kSecond);
    f.client.written("other", random_bytes(1, 2 * kImageSize));
    f.start(empty);
    f.process(empty).disk->model("/data").seek = 20 * kMillisecond;
    const auto moved = [&] { return f.state().chunks_of_node(empty, {}, 99).size(); };
    REQUIRE(f.cluster.admin({"POST", "/rebalance/start"}).is_ok());
    REQUIRE(f.cluster.run_until([&] { return f.store(empty).chunk_count() > 0; }, kMinute));
    REQUIRE(f.cluster.admin({"POST", "/rebalance/stop"}).is_ok());
    f.cluster.run_for(20 * kMillisecond);
    const size_t begun = moved();
    REQUIRE(begun < 20);
    f.cluster.run_for(20 * kSecond);
    CHECK(moved() == begun);
}

}  // namespace
}  // namespace lumeofs::client_test

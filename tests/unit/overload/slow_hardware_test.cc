// SPDX-License-Identifier: Apache-2.0
// Hung disks, hosts that keep stalling, and the choice of a replica.
#include "chunkd/replication/driver.h"
#include "common/base/words.h"
#include "metad/namespace/state_machine.h"
#include "tests/unit/overload/streams.h"

namespace lumeofs::client_test {
namespace {

TEST_CASE("reads and writes continue beside a hung disk, whose server keeps its lease") {
    Streams streams({1, 8, 2 * kMiB, 100'000'000});
    streams.disk(0).hung = true;
    const Nanos began = streams.cluster.now();
    streams.start_writing();
    streams.finish();
    streams.start_reading();
    streams.finish();
    CHECK(streams.cluster.now() - began < 20 * kSecond);
    CHECK(streams.cluster.servers().chunkd(0).chunkd->serving());
    streams.disk(0).hung = false;
}

TEST_CASE("active chunks move off a server that keeps stalling, without losing redundancy") {
    Cluster cluster(1, 1, 4);
    TestClient mount(cluster);
    mount.start();
    const Opened file = *mount.open(mount.written("file", Bytes(8192)));
    const auto members = [&] { return cluster.chunks(file.attr.ino).at(0).members; };
    size_t position = 0;
    SUBCASE("the primary") {}
    SUBCASE("another member") { position = 2; }
    sim::Process& slow = *cluster.servers().of(members()[position]);
    slow.disk->model("/data").seek = 600 * kMillisecond;
    const Nanos began = cluster.now();
    while (std::ranges::count(members(), slow.id) != 0) {
        REQUIRE(cluster.now() - began < kMinute);
        REQUIRE(mount.write(file.handle, 0, Bytes(4096, 1)).is_ok());
        REQUIRE(mount.fsync(file.handle).is_ok());
        REQUIRE(members().size() >= 3);
    }
    CHECK(cluster.now() - began > StallMeter::kSlowAt);
    for (int i = 0; i < 8; ++i) {
        const InodeId ino = mount.written(std::to_string(i), Bytes(8192));
        CHECK(std::ranges::count(cluster.chunks(ino).at(0).members, slow.id) == 0);
    }
}

TEST_CASE("a leader keeps its role on a slow disk, and resigns on a hung one") {
    Streams streams({1, 1, kMiB, 100'000'000});
    const uint64_t term = streams.term();
    const uint64_t leader =
        parse_node_name(streams.cluster.admin({"GET", "/raft/status"}).json["leader_id"].text())
            .value;
    sim::DiskModel& disk = streams.cluster.servers().of(leader)->disk->model("/data");
    SUBCASE("slow") { disk.seek = 500 * kMillisecond; }
    SUBCASE("hung") { disk.hung = true; }
    const Nanos began = streams.cluster.now();
    streams.start_writing();
    streams.finish();
    CHECK(streams.cluster.now() - began < 10 * kSecond);
    const bool was_hung = std::exchange(disk.hung, false);
    streams.cluster.run_for(3 * kSecond);
    CHECK((streams.term() > term) == was_hung);
}

TEST_CASE("a mount reads from the replica on its own host") {
    Cluster cluster(1, 3);
    sim::Process& local = cluster.servers().chunkd(1);
    ClientOptions options;
    options.is_local = [&](const std::string& address) {
        return address == local.chunkd->address();
    };
    TestClient writer(cluster, 1), reader(cluster, 2, options);
    writer.start();
    reader.start();
    std::set<sim::ProcessId> asked;
    cluster.network.inspect = [&](sim::ProcessId, sim::ProcessId to, const Frame& frame) {
        if (frame.kind == FrameKind::request && Method{frame.method} == Method::read_chunk)
            asked.insert(to);
        return sim::Fate();
    };
    for (int i = 0; i < 8; ++i) {
        const InodeId ino = writer.written(std::to_string(i), Bytes(8192, 1));
        cluster.run_for(kSecond);
        CHECK(*reader.read(reader.open(ino)->handle, 0, 8192) == Bytes(8192, 1));
    }
    CHECK(asked == std::set{local.id});
}

TEST_CASE("a server keeps its lease while over a thousand removals wait for its hung disk") {
    constexpr uint64_t kChunks = 1'100;
    Cluster cluster;
    TestClient mount(cluster);
    mount.start();
    const Opened file = *mount.create("file");
    for (uint64_t i = 0; i < kChunks; ++i)
        REQUIRE(mount.write(file.handle, i * kChunkSize + 8192, {1}).is_ok());
    REQUIRE(mount.fsync(file.handle).is_ok());
    sim::Process& hung = cluster.servers().chunkd(0);
    hung.disk->model("/data").hung = true;
    for (const metad::ChunkRow& row : cluster.leading().state().chunks({}, kChunks)) {
        replication::Driver& primary =
            *cluster.servers().of(row.members[0].value)->chunkd->driver();
        primary.outbox().report(row.id, row.epoch, {NodeId{hung.id}}, Errc::io);
    }
    cluster.run_for(10 * kSecond);
    REQUIRE(cluster.leading().state().absent_chunks(NodeId{hung.id}, {}, kChunks).size() > 1'000);
    CHECK(hung.chunkd->serving());
}

TEST_CASE("a key's request does not wait behind the backlog of another key") {
    constexpr uint64_t kBacklog = 200;
    Cluster cluster;
    for (size_t i = 0; i < 3; ++i) {
        cluster.kill_chunkd(i);
        cluster.servers().chunkd(i).configure = [](chunkd::ChunkdConfig& config) {
            config.max_concurrent_writes = 4;
        };
        cluster.start_chunkd(i);
    }
    TestClient mount(cluster);
    mount.start();
    wire::ChunkGrantT grant = cluster.chunks(mount.written("file", pattern(1, kMiB))).at(0);
    grant.capability = std::make_unique<wire::CapabilityT>();
    grant.write_limit = kChunkSize;
    sim::Process& primary = *cluster.servers().of(grant.members[0]);
    primary.disk->model("/data").seek = 8 * kMillisecond;
    bool writes = false;
    SUBCASE("reads") {}
    SUBCASE("writes") { writes = true; }
    std::vector<uint64_t> served;
    for (uint64_t i = 0; i <= kBacklog; ++i) {
        const uint64_t key = grant.capability->credential = i < kBacklog ? 1 : 2;
        const auto answered = [&served, key](const wire::ChunkReplyT& reply, const Buffer&) {
            CHECK(reply.errc == 0);
            served.push_back(key);
        };
        const auto filled = [&](auto request) {
            request.grant = std::make_unique<wire::ChunkGrantT>(grant);
            request.session = 100 + key;
            request.offset = i * kBlockSize;
            request.length = kBlockSize;
            return request;
        };
        wire::WriteChunkT write = filled(wire::WriteChunkT());
        write.kind = wire::WriteKind::zero;
        write.write_no = i + 1;
        write.lowest_outstanding = 1;
        replication::Driver& driver = *primary.chunkd->driver();
        writes ? driver.write(write, {}, false, 0, answered)
               : driver.read(filled(wire::ReadChunkT()), 0, answered);
    }
    REQUIRE(cluster.run_until([&] { return served.size() > kBacklog; }, kMinute));
    CHECK(std::ranges::find(served, 2u) - served.begin() < 12);
}

}  // namespace
}  // namespace lumeofs::client_test

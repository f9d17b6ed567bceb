// SPDX-License-Identifier: Apache-2.0
// The client's use of several disks, and of disks that differ in speed.
#include "client/rpc/flow_window.h"
#include "common/wire/codec.h"
#include "tests/unit/overload/streams.h"

namespace lumeofs::client_test {
namespace {

struct ChunkReads {
    explicit ChunkReads(Cluster& cluster) {
        cluster.network.inspect = [this](sim::ProcessId, sim::ProcessId to, const Frame& frame) {
            if (frame.kind != FrameKind::request || Method{frame.method} != Method::read_chunk)
                return sim::Fate();
            const auto request = wire::decode<wire::ReadChunk>(frame.body);
            bytes_by_index[request->grant->index] += request->length;
            ++by_server[to];
            return sim::Fate();
        };
    }
    std::map<uint32_t, uint64_t> bytes_by_index;
    std::map<sim::ProcessId, uint64_t> by_server;
};

TEST_CASE("disks: two readers of one file fetch no more than they read ahead") {
    uint64_t distance = 0;
    SUBCASE("far apart") { distance = 8 * kMiB; }
    SUBCASE("one behind the other") { distance = 2 * kMiB; }
    Cluster cluster;
    ClientOptions options;
    options.read_ahead_max = kMiB;
    TestClient mount(cluster, 1, options);
    mount.start();
    const Bytes content = pattern(1, distance + 4 * kMiB);
    const InodeId ino = mount.written("film", content);
    cluster.run_for(kSecond);  // or secondaries redirect reads of the last writes
    const std::map<uint64_t, HandleId> readers{{0, mount.open(ino, 0)->handle},
                                               {distance, mount.open(ino, 0)->handle}};
    ChunkReads reads(cluster);
    for (uint64_t at = 0; at < 4 * kMiB; at += kReadBytes) {
        for (const auto& [start, handle] : readers) {
            const Bytes got = *mount.read(handle, start + at, kReadBytes);
            REQUIRE(as_text(got).compare(as_text({&content[start + at], kReadBytes})) == 0);
        }
    }
    CHECK(reads.bytes_by_index[0] <= std::min<uint64_t>(content.size(), 8 * kMiB) + kMiB);
}

TEST_CASE("disks: reads avoid a slow replica, and return when it has recovered") {
    Streams streams({1, 1, 12 * kMiB, 1'000'000'000});
    streams.start_writing();
    streams.finish();
    Cluster& cluster = streams.cluster;
    ClientOptions options;
    double slow_share = 0.05;
    SUBCASE("on another host") {}
    SUBCASE("on the mount's host") {
        options.is_local = [&](const std::string& address) {
            return address == cluster.servers().chunkd(0).chunkd->address();
        };
        slow_share = 0.1;  // every read is its turn, so it is probed more often
    }
    TestClient mount(cluster, 2, options);
    mount.start();
    const HandleId handle = mount.open(mount.lookup("0")->ino, 0)->handle;
    ChunkReads reads(cluster);
    uint64_t block = 0;
    const auto share_of_first = [&](uint64_t count) {
        reads.by_server.clear();
        for (uint64_t i = 0; i < count; ++i) {
            block = (block + 1'031) % (12 * kMiB / kBlockSize);
            REQUIRE(mount.read(handle, block * kBlockSize, kBlockSize).is_ok());
        }
        return double(reads.by_server[cluster.servers().chunkd(0).id]) / double(count);
    };
    CHECK(share_of_first(60) > 0.3);
    streams.disk(0).seek = 8 * kMillisecond;
    share_of_first(100);
    CHECK(share_of_first(200) <= slow_share);
    streams.disk(0).seek = 0;
    share_of_first(200);
    CHECK(share_of_first(60) > 0.3);
}

TEST_CASE("disks: a stream takes more memory only if further disks would speed it up") {
    std::vector<std::string> disks{"/data", "/two"};
    uint64_t link_rate = 1'000'000'000, disk_rate = 20'000'000;
    bool widens = false;
    SUBCASE("two slow disks per server") { widens = true; }
    SUBCASE("one slow disk per server") { disks.pop_back(); }
    SUBCASE("a slow link") { std::swap(link_rate, disk_rate); }
    Cluster cluster;
    for (size_t i = 0; i < 3; ++i) {
        cluster.kill_chunkd(i);
        sim::Process& server = cluster.servers().chunkd(i);
        server.configure = [disks](chunkd::ChunkdConfig& config) { config.data_dirs = disks; };
        cluster.start_chunkd(i);
        for (const std::string& disk : disks) server.disk->model(disk).bytes_per_second = disk_rate;
    }
    cluster.run_for(3 * kSecond);
    cluster.network.limit_interfaces(link_rate);
    ClientOptions options;
    options.dirty_limit = 8 * kMiB;
    TestClient mount(cluster, 1, options);
    mount.start();
    const HandleId file = mount.create("file")->handle;
    const Bytes piece = pattern(1, kMiB);
    for (uint64_t index = 1; index <= 6; ++index)
        REQUIRE(mount.write(file, index * kChunkSize, Bytes(kReadBytes, 1)).is_ok());
    uint64_t most_dirty = 0;
    for (uint64_t at = 0; at < 32 * kMiB; at += kMiB) {
        REQUIRE(mount.write(file, at, piece).is_ok());
        most_dirty = std::max(most_dirty, mount.vfs->status().dirty_bytes);
    }
    CHECK((most_dirty > options.dirty_limit + kMiB) == widens);
    CHECK(most_dirty <= 3 * options.dirty_limit + kMiB);
    const Nanos written_at = cluster.now();
    REQUIRE(mount.fsync(file).is_ok());
    CHECK(cluster.now() - written_at < kDirtyAgeMax / 2);

    ChunkReads reads(cluster);
    for (uint64_t at = 0; at < 32 * kMiB; at += kMiB)
        REQUIRE((*mount.read(file, at, kMiB) == piece));
    CHECK(reads.bytes_by_index.contains(1) == widens);
    CHECK(!reads.bytes_by_index.contains(2));
}

TEST_CASE("disks: chunks take turns in a server's window") {
    sim::World world(1);
    const sim::ClockSkew skew;
    sim::SimLoop loop(world, 1, skew);
    FlowWindow window(loop);
    std::vector<std::pair<uint64_t, FlowWindow::Ticket>> started;
    for (uint64_t i = 0; i < 32; ++i) {
        const auto start = [&started, i](FlowWindow::Ticket ticket) {
            started.emplace_back(i / 16, ticket);
            return true;
        };
        window.submit({i / 16, kMiB, start, {}});
    }
    for (size_t i = 0; i < started.size(); ++i) window.finish(started[i].second, Status());
    REQUIRE(started.size() == 32);
    const auto of_second = [](const auto& one) { return one.first == 1; };
    CHECK(std::count_if(started.begin(), started.begin() + 12, of_second) >= 4);
}

}  // namespace
}  // namespace lumeofs::client_test

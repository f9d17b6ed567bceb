// SPDX-License-Identifier: Apache-2.0
// One writer on servers with four disks each.
#include "tests/unit/overload/streams.h"

namespace lumeofs::client_test {
namespace {

struct FourDisks {
    explicit FourDisks(uint64_t disk_rate) {
        const std::vector<std::string> disks{"/data", "/two", "/three", "/four"};
        for (size_t i = 0; i < Cluster::kChunkds; ++i) {
            cluster.kill_chunkd(i);
            sim::Process& server = cluster.servers().chunkd(i);
            server.configure = [disks](chunkd::ChunkdConfig& config) { config.data_dirs = disks; };
            cluster.start_chunkd(i);
            for (const std::string& disk : disks)
                server.disk->model(disk).bytes_per_second = disk_rate;
        }
        cluster.run_for(3 * kSecond);
        mount.start();
        file = mount.create("file")->handle;
        // Each server reports its disks as a primary.
        for (uint64_t index = 1; index <= 8; ++index)
            REQUIRE(mount.write(file, index * kChunkSize, Bytes(kReadBytes, 1)));
        REQUIRE(mount.fsync(file).is_ok());
    }

    Cluster cluster;
    TestClient mount{cluster};
    HandleId file = 0;
};

TEST_CASE("write lanes: a busy disk has data for two group commits in flight") {
    constexpr uint64_t kDiskRate = 10 * kMiB;
    FourDisks f(kDiskRate);
    uint64_t in_flight = 0, most = 0;
    f.cluster.network.inspect = [&](sim::ProcessId, sim::ProcessId, const Frame& frame) {
        if (Method{frame.method} != Method::write_chunk) return sim::Fate();
        if (frame.kind == FrameKind::request) most = std::max(most, in_flight += kMiB);
        if (frame.kind == FrameKind::reply) in_flight -= kMiB;
        return sim::Fate();
    };
    for (uint64_t at = 0; at < 24 * kMiB; at += kMiB)
        REQUIRE(f.mount.write(f.file, at, Bytes(kMiB, 1)));
    REQUIRE(f.mount.fsync(f.file).is_ok());
    f.cluster.network.inspect = nullptr;
    CHECK(most >= kDiskRate / 2);
    CHECK(most < kDiskRate);
}

}  // namespace
}  // namespace lumeofs::client_test

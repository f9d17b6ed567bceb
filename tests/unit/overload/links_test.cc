// SPDX-License-Identifier: Apache-2.0
// Mounts that saturate links and disks. Invariant: load alone removes no replica, ends no session
// and causes no election, and at most 1.1 bytes are sent for each byte that is needed.
#include "common/wire/codec.h"
#include "tests/unit/overload/streams.h"

namespace lumeofs::client_test {
namespace {

TEST_CASE("saturated links and disks cause no repeated transfer and no failover") {
    Load load;
    SUBCASE("one stream on 20 Mbit/s") { load = {1, 1, 24 * kMiB, 2'500'000}; }
    SUBCASE("eight streams on 100 Mbit/s") { load = {1, 8, 12 * kMiB, 12'500'000}; }
    SUBCASE("more streams than the cache has windows") { load = {1, 32, 3 * kMiB, 25'000'000}; }
    SUBCASE("six mounts on 100 Mbit/s") { load = {6, 24, 4 * kMiB, 12'500'000}; }
    SUBCASE("eight streams on slow disks") { load = {1, 8, 8 * kMiB, 1'000'000'000, 10'000'000}; }
    SUBCASE("forty mounts on slow disks") { load = {40, 40, 3 * kMiB, 1'000'000'000, 10'000'000}; }
    Streams streams(load);
    const std::vector<uint64_t> sessions = streams.sessions();
    const uint64_t term = streams.term();
    REQUIRE(term != 0);
    streams.start_writing();
    CHECK(streams.finish() <= 3 * 1.1);
    streams.start_reading();
    CHECK(streams.finish() <= 1.1);
    CHECK(streams.reconfigured_chunks() == 0);
    CHECK(streams.sessions() == sessions);
    CHECK(streams.term() == term);
    CHECK(!streams.cluster.servers().chunkd(0).chunkd->store()->disks()[0].slow);
}

TEST_CASE("queued transfers fail over together when a chunk server stops running") {
    constexpr Nanos kTransfer = 1 * kSecond;
    Streams streams({1, 16, 4 * kMiB, 100'000'000});
    streams.start_writing();
    SUBCASE("writes") {}
    SUBCASE("reads") {
        streams.finish();
        streams.start_reading();
    }
    sim::Cluster& servers = streams.cluster.servers();
    servers.pause(servers.chunkd(0));
    const Nanos began = streams.cluster.now();
    streams.finish();
    CHECK(streams.cluster.now() - began < kNodeLease + kTransfer);
}

TEST_CASE("a blocked chunk does not hold up other chunks of its server") {
    Cluster cluster;
    TestClient mount(cluster);
    mount.start();
    std::map<uint64_t, Opened> by_primary;
    Opened blocked, healthy;
    for (int i = 0; blocked.handle == 0; ++i) {
        healthy = *mount.open(mount.written(std::to_string(i), Bytes(8192)));
        const uint64_t primary = cluster.chunks(healthy.attr.ino).at(0).members[0];
        if (!by_primary.emplace(primary, healthy).second) blocked = by_primary.at(primary);
    }
    const uint64_t chunk = cluster.chunks(blocked.attr.ino).at(0).chunk;
    cluster.network.inspect = [chunk](sim::ProcessId, sim::ProcessId, const Frame& frame) {
        return sim::Fate{.lost = frame.kind == FrameKind::request &&
                                 Method{frame.method} == Method::write_chunk &&
                                 wire::decode<wire::WriteChunk>(frame.body)->grant->chunk == chunk};
    };
    const auto write = [&](const Opened& file) {
        for (uint64_t at = 0; at < 16 * kMiB; at += kMiB)
            REQUIRE(mount.write(file.handle, at, Bytes(kMiB, 1)).is_ok());
    };
    write(blocked);
    const Nanos began = cluster.now();
    write(healthy);
    REQUIRE(mount.fsync(healthy.handle).is_ok());
    CHECK(cluster.now() - began < kSecond);
}

}  // namespace
}  // namespace lumeofs::client_test

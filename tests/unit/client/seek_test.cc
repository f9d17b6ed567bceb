// SPDX-License-Identifier: Apache-2.0
// SEEK_DATA and SEEK_HOLE over short and long distances.
#include "tests/unit/client/fixture.h"

namespace lumeofs::client_test {
namespace {

TEST_CASE("a seek moves no more bytes in a file with ten times the extents and chunks") {
    Cluster cluster;
    TestClient client(cluster);
    client.start();
    const auto bytes_of_seek = [&](uint64_t chunks) {
        const HandleId file = client.create(std::to_string(chunks))->handle;
        for (uint64_t n = 0; n < chunks; ++n) REQUIRE(client.write(file, n * kChunkSize, {1}));
        for (uint64_t n = 0; n < 4 * chunks; ++n) REQUIRE(client.write(file, n << 18, {1}));
        REQUIRE(client.fsync(file).is_ok());
        const uint64_t before = cluster.traffic.body_bytes;
        for (int n = 0; n < 10; ++n) CHECK(*client.seek(file, 0, Seek::hole) == kBlockSize);
        return cluster.traffic.body_bytes - before;
    };
    const uint64_t small = bytes_of_seek(5);
    CHECK(bytes_of_seek(50) < small * 3 / 2);
}

TEST_CASE("a seek finds data and holes at any distance") {
    Cluster cluster;
    TestClient client(cluster);
    client.start();
    const HandleId file = client.create("sparse")->handle;
    const std::vector<DataRange> runs = {{1 << 20, 1 << 20},
                                         {20 << 20, (1 << 20) + kBlockSize},
                                         {4 * kChunkSize - kBlockSize, 2 * kBlockSize},
                                         {8 * kChunkSize, kBlockSize},
                                         {100'000 * kChunkSize, kBlockSize}};
    for (const DataRange& run : runs)
        REQUIRE(client.write(file, run.offset, pattern(1, run.length)));
    uint64_t at = 0;
    for (const DataRange& run : runs) {
        CHECK(*client.seek(file, at, Seek::data) == run.offset);
        at = run.offset + run.length;
        CHECK(*client.seek(file, run.offset, Seek::hole) == at);
        CHECK(*client.seek(file, run.offset + 1, Seek::hole) == at);
    }
    CHECK(client.seek(file, at, Seek::data).code() == Errc::nxio);
}

}  // namespace
}  // namespace lumeofs::client_test

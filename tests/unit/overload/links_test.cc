// SPDX-License-Identifier: Apache-2.0
// Mounts that saturate their links. Invariant: load alone removes no replica, ends no session and
// causes no election, and at most 1.1 bytes are sent for each byte that is needed.
#include "common/wire/codec.h"
#include "tests/support/world/cluster.h"
#include "tests/unit/client/fixture.h"

namespace lumeofs::client_test {
namespace {

constexpr uint64_t kMiB = 1 << 20;
constexpr uint64_t kReadBytes = 128 << 10;  // as the kernel asks

struct Load {
    size_t mounts = 0;
    size_t streams = 0;  // of all mounts
    uint64_t file_bytes = 0;
    uint64_t link_rate = 0;
};

// Each stream writes or reads a file of its own, and all run at once.
class Streams {
public:
    explicit Streams(const Load& load) : load_(load), content_(pattern(1, load.file_bytes)) {
        ClientOptions options;
        options.read_ahead_max = 4 * kMiB;
        options.cache_limit = 32 * kMiB;
        for (size_t i = 0; i < load.mounts; ++i)
            mounts_.emplace_back(std::make_unique<TestClient>(cluster, i + 1, options))->start();
        for (size_t i = 0; i < load.streams; ++i) {
            TestClient& mount = *mounts_[i % load.mounts];
            const Opened file = *mount.create(std::to_string(i));
            REQUIRE(mount.write(file.handle, 0, Bytes(8192)).is_ok());
            REQUIRE(mount.fsync(file.handle).is_ok());
            streams_.push_back({mount, file, cluster.chunks(file.attr.ino).at(0).epoch});
        }
        cluster.network.limit_interfaces(load.link_rate);
        cluster.network.inspect = [this](sim::ProcessId, sim::ProcessId, const Frame& frame) {
            payload_bytes_ += frame.payload.size();
            return sim::Fate();
        };
    }

    void start_writing() {
        const Buffer data = Buffer::copy_of(content_);
        for (const Stream& stream : streams_) write_from(stream, data, 0);
    }
    void start_reading() {
        for (const Stream& stream : streams_) read_from(stream, 0);
    }
    // Payload bytes on all links for each byte of the files.
    double finish() {
        REQUIRE(cluster.run_until([this] { return finished_ == streams_.size(); }, 300 * kSecond));
        finished_ = 0;
        return double(std::exchange(payload_bytes_, 0)) / double(load_.streams * load_.file_bytes);
    }
    size_t reconfigured_chunks() {
        return size_t(std::ranges::count_if(streams_, [this](const Stream& stream) {
            return cluster.chunks(stream.file.attr.ino).at(0).epoch != stream.epoch;
        }));
    }
    std::vector<uint64_t> sessions() const {
        std::vector<uint64_t> ids(mounts_.size());
        for (size_t i = 0; i < ids.size(); ++i) ids[i] = mounts_[i]->vfs->status().session;
        return ids;
    }
    uint64_t term() { return cluster.admin({"GET", "/raft/status"}).json["term"].number(); }

    Cluster cluster{1, 3};

private:
    struct Stream {
        TestClient& mount;
        Opened file;
        uint64_t epoch = 0;
    };

    void write_from(const Stream& stream, const Buffer& data, uint64_t at) {
        Vfs& vfs = *stream.mount.vfs;
        if (at == data.size()) {
            return vfs.fsync({}, stream.file.handle, false, [this](const Status& synced) {
                CHECK(synced.is_ok());
                ++finished_;
            });
        }
        const auto next = [=, this, &stream](const Result<uint64_t>& written) {
            CHECK(written.is_ok());
            stream.mount.loop.post([=, this, &stream] { write_from(stream, data, at + kMiB); });
        };
        vfs.write({}, stream.file.handle, at, data.slice(at, kMiB), next);
    }
    void read_from(const Stream& stream, uint64_t at) {
        if (at == content_.size()) return void(++finished_);
        const auto next = [=, this, &stream](Result<ReadData> data) {
            data->join();
            CHECK(as_text(data->parts[0].view()).compare(as_text({&content_[at], kReadBytes})) ==
                  0);
            stream.mount.loop.post([=, this, &stream] { read_from(stream, at + kReadBytes); });
        };
        stream.mount.vfs->read({}, stream.file.handle, at, kReadBytes, next);
    }

    const Load load_;
    const Bytes content_;
    std::vector<std::unique_ptr<TestClient>> mounts_;
    std::vector<Stream> streams_;
    size_t finished_ = 0;
    uint64_t payload_bytes_ = 0;
};

TEST_CASE("saturated links cause no repeated transfer and no failover") {
    Load load;
    SUBCASE("one stream on 20 Mbit/s") { load = {1, 1, 24 * kMiB, 2'500'000}; }
    SUBCASE("eight streams on 100 Mbit/s") { load = {1, 8, 12 * kMiB, 12'500'000}; }
    SUBCASE("more streams than the cache has windows") { load = {1, 32, 3 * kMiB, 25'000'000}; }
    SUBCASE("six mounts on 100 Mbit/s") { load = {6, 24, 4 * kMiB, 12'500'000}; }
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
}

TEST_CASE("queued transfers fail over together when a chunk server stops running") {
    constexpr Nanos kTransfer = 1 * kSecond;
    Streams streams({1, 16, 4 * kMiB, 100'000'000});
    streams.start_writing();
    Nanos failover = kNodeLease;
    // Its host still takes bytes, so primaries treat it as a busy replica and wait longer.
    SUBCASE("writes") { failover = kRpcTimeout + kBusyMemberPatience; }
    SUBCASE("reads") {
        streams.finish();
        streams.start_reading();
    }
    sim::Cluster& servers = streams.cluster.servers();
    servers.pause(servers.chunkd(0));
    const Nanos began = streams.cluster.now();
    streams.finish();
    CHECK(streams.cluster.now() - began < failover + kTransfer);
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

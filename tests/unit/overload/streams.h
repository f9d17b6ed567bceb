// SPDX-License-Identifier: Apache-2.0
// Sequential load on a simulated cluster.
#pragma once

#include "chunkd/server.h"
#include "common/auth/keyrings.h"
#include "tests/support/world/cluster.h"
#include "tests/unit/client/fixture.h"

namespace lumeofs::client_test {

inline constexpr uint64_t kMiB = 1 << 20;
inline constexpr uint64_t kReadBytes = 128 << 10;  // as the kernel asks

struct Load {
    size_t mounts = 0;
    size_t streams = 0;  // of all mounts
    uint64_t file_bytes = 0;
    uint64_t link_rate = 0;
    uint64_t disk_rate = 0;  // not 0: the disks also seek
    bool keys = false;
};

// Each stream writes or reads a file of its own, and all run at once.
class Streams {
public:
    explicit Streams(const Load& load)
        : cluster({.metads = 3, .chunkds = 3, .clients = 0, .alike = true, .keys = load.keys}, 1),
          load_(load),
          content_(pattern(1, load.file_bytes)) {
        ClientOptions options;
        if (load.keys) {
            const auth::Token key = cluster.servers().make_token({{"name", "all"}, {"root", true}});
            options.keys = std::make_shared<auth::TokenKeys>(auth::Tokens{key});
        }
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
        for (size_t i = 0; i < 3 && load.disk_rate != 0; ++i) {
            disk(i).seek = 8 * kMillisecond;
            disk(i).bytes_per_second = load.disk_rate;
        }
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
    sim::DiskModel& disk(size_t chunkd) {
        return cluster.servers().chunkd(chunkd).disk->model("/data");
    }
    uint64_t term() { return cluster.admin({"GET", "/raft/status"}).json["term"].number(); }

    Cluster cluster;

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

}  // namespace lumeofs::client_test

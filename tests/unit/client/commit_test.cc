// SPDX-License-Identifier: Apache-2.0
// What metad is told of the chunks that were written, and what their loss before that leads to.
#include <doctest/doctest.h>

#include "common/wire/bounds.h"
#include "common/wire/write_name.h"
#include "tests/unit/client/fixture.h"

namespace lumeofs::client_test {
namespace {

TEST_CASE("metad is told which chunks hold data before any of it counts as synced") {
    Cluster cluster;
    TestClient client(cluster);
    client.start();
    auto file = client.create("f");
    REQUIRE(client.truncate(file->attr.ino, 3 * kChunkSize, file->handle).is_ok());
    auto written = [&](uint32_t index) {
        const auto chunks = cluster.chunks(file->attr.ino);
        const auto chunk = chunks.find(index);
        return chunk != chunks.end() && chunk->second.reached != nullptr;
    };
    REQUIRE(client.write(file->handle, kChunkSize + 5, pattern(1, 5000)).is_ok());
    auto data_only = [&] {
        return client.status([&](StatusDone done) {
            client.vfs->fsync(client.caller, file->handle, true, std::move(done));
        });
    };
    REQUIRE(data_only().is_ok());  // the size is as before: nothing else would be committed
    CHECK(written(1));
    CHECK(!written(0));
    CHECK(!written(2));
    const uint64_t mutations = cluster.traffic.mutations;
    REQUIRE(client.write(file->handle, kChunkSize + 5, pattern(2, 5000)).is_ok());
    REQUIRE(data_only().is_ok());
    CHECK(cluster.traffic.mutations == mutations);  // once is enough
    REQUIRE(client.write(file->handle, 2 * kChunkSize, pattern(3, 10)).is_ok());
    REQUIRE(client.close(file->handle).is_ok());
    CHECK(written(2));
}

struct OneChunk {
    Cluster cluster;
    TestClient client{cluster};
    Opened file;
    OneChunk() {
        client.start();
        file = *client.create("f");
        REQUIRE(client.write(file.handle, 0, pattern(1, 50'000)).is_ok());
        REQUIRE(client.fsync(file.handle).is_ok());
    }
    // How far the chunk has got: as metad has heard, and as the client knows.
    WriteName told(uint32_t index = 0) {
        return from_wire(cluster.chunks(file.attr.ino).at(index).reached.get());
    }
    WriteName last(uint32_t index = 0) {
        return cluster.traffic.last_write[cluster.chunks(file.attr.ino).at(index).chunk];
    }
    Status data_sync() {
        return client.status([&](StatusDone done) {
            client.vfs->fsync(client.caller, file.handle, true, std::move(done));
        });
    }
};

TEST_CASE("metad hears how far a chunk has got with each commit, and soon where none is needed") {
    OneChunk f;
    CHECK(f.told() == f.last());
    REQUIRE(f.client.write(f.file.handle, 0, pattern(2, 5000)).is_ok());
    REQUIRE(f.client.fsync(f.file.handle).is_ok());
    CHECK(f.told() == f.last());
    const uint64_t mutations = f.cluster.traffic.mutations;
    REQUIRE(f.client.write(f.file.handle, 0, pattern(3, 5000)).is_ok());
    REQUIRE(f.data_sync().is_ok());
    CHECK(f.cluster.traffic.mutations == mutations);
    CHECK(f.told() < f.last());
    f.cluster.run_for(kDirtyAgeMax);
    CHECK(f.told() == f.last());
    // Also if there is no moment without a sync.
    for (int i = 0; i < 120; ++i) {
        REQUIRE(f.client.write(f.file.handle, 0, pattern(4, 5000)).is_ok());
        REQUIRE(f.data_sync().is_ok());
        f.cluster.run_for(kSecond / 20);
    }
    CHECK(f.told().sequence + 110 > f.last().sequence);
    CHECK(f.cluster.traffic.mutations <= mutations + 3);
}

// A write is safe, and its chunk loses it all the same before a commit has named it: by then metad
// has heard of it from the chunkds.
struct LostWrite : OneChunk {
    LostWrite() {
        const auto lose_the_rest = cluster.disks_of_now();
        REQUIRE(client.write(file.handle, 0, pattern(2, 5000)).is_ok());
        REQUIRE(data_sync().is_ok());
        cluster.run_for(2 * kBeat);
        lose_the_rest();
    }
};

TEST_CASE("what the chunkds have lost before its commit is an error, once") {
    LostWrite f;
    REQUIRE(f.client.write(f.file.handle, 0, pattern(3, 95'000)).is_ok());
    CHECK(f.client.fsync(f.file.handle).code() == Errc::io);
    CHECK(f.client.write(f.file.handle, 0, pattern(4, 95'000)).is_ok());
    CHECK(f.client.fsync(f.file.handle).is_ok());
    CHECK(f.told() == f.last());
}

TEST_CASE("a commit that is refused for one chunk tells of the others all the same") {
    LostWrite f;
    REQUIRE(f.client.write(f.file.handle, kChunkSize, pattern(3, 5000)).is_ok());
    CHECK(f.client.fsync(f.file.handle).code() == Errc::io);
    f.cluster.run_for(kDirtyAgeMax);
    CHECK(f.told(1).sequence > 0);
    CHECK(f.told(1) == f.last(1));
}

TEST_CASE("a refused commit that gives the lease back is made again, and then it is given back") {
    for (const bool recalled : {false, true}) {
        CAPTURE(recalled);
        LostWrite f;
        TestClient other(f.cluster, 9);
        other.start();
        REQUIRE(f.client.write(f.file.handle, kChunkSize, pattern(3, 5000)).is_ok());
        if (!recalled) CHECK(f.client.close(f.file.handle).code() == Errc::io);
        const auto elsewhere = other.open(f.file.attr.ino);
        REQUIRE(elsewhere.is_ok());
        CHECK(*other.read(elsewhere->handle, kChunkSize, 5000) == pattern(3, 5000));
        REQUIRE(f.client.turn([&] { return f.client.vfs->status().recovery_pending == 0; }));
        CHECK(f.client.vfs->status().dirty_bytes == 0);
        if (recalled) CHECK(f.client.close(f.file.handle).code() == Errc::io);
    }
}

TEST_CASE("syncs of data are no commits, also where there is always more to write") {
    OneChunk f;
    f.cluster.run_for(kDirtyAgeMax);
    f.cluster.traffic.meta.delay_max_us = 200'000;  // so there are writes during each commit
    const uint64_t mutations = f.cluster.traffic.mutations;
    int synced = 0;
    for (int i = 0; i < 300; ++i) {
        REQUIRE(f.client.write(f.file.handle, 0, pattern(2, 5000)).is_ok());
        f.client.vfs->fsync(f.client.caller, f.file.handle, true, [&](const Status& status) {
            if (status.is_ok()) ++synced;
        });
        REQUIRE(f.client.write(f.file.handle, 8192, pattern(3, 100)).is_ok());  // another thread's
        f.cluster.run_for(kSecond / 20);
    }
    CHECK(f.cluster.traffic.mutations <= mutations + 8);  // one in two seconds, for 15 s
    f.cluster.run_for(kSecond);
    CHECK(synced == 300);
}

TEST_CASE("a sync of more chunks than one commit may name is several commits") {
    Cluster cluster;
    TestClient client(cluster);
    client.start();
    auto file = client.create("sparse");
    constexpr uint32_t kChunks = 2 * kMaxWrittenPerCommit + 70;
    for (uint32_t i = 0; i < kChunks; ++i) {
        REQUIRE(client.write(file->handle, i * kChunkSize, pattern(i, 1)).is_ok());
    }
    REQUIRE(client.fsync(file->handle).is_ok());
    constexpr uint64_t kSize = (kChunks - 1) * kChunkSize + 1;
    CHECK(cluster.committed(file->attr.ino).size == kSize);
    const auto chunks = cluster.chunks(file->attr.ino);
    CHECK(chunks.size() == kChunks);
    for (const auto& [index, chunk] : chunks) CHECK(chunk.reached != nullptr);
    REQUIRE(client.write(file->handle, 5, pattern(1, 5)).is_ok());
    REQUIRE(client.close(file->handle).is_ok());
    CHECK(client.getattr(file->attr.ino)->size == kSize);
}

TEST_CASE("a stop writes everything back for as long as a slow cluster makes progress") {
    Cluster cluster;
    TestClient client(cluster);
    client.start();
    const Opened file = *client.create("f");
    cluster.network.limit_interfaces(2 << 20);
    const Bytes bytes = pattern(1, 1 << 20);
    for (uint64_t i = 0; i < 24; ++i) REQUIRE(client.write(file.handle, i << 20, bytes).is_ok());
    const Nanos began = cluster.now(), patience = 5 * kSecond;
    CHECK(client.status([&](StatusDone done) { client.vfs->stop(patience, done); }).is_ok());
    CHECK(cluster.now() - began > patience);
    CHECK(cluster.committed(file.attr.ino).size == uint64_t{24} << 20);
}

}  // namespace
}  // namespace lumeofs::client_test

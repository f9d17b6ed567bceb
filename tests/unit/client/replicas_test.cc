// SPDX-License-Identifier: Apache-2.0
// The replicas of one chunk when messages between chunkds are delayed or lost.
#include <doctest/doctest.h>

#include <algorithm>
#include <optional>

#include "tests/support/world/cluster.h"
#include "tests/unit/client/fixture.h"

namespace lumeofs::client_test {
namespace {

struct ReplicatedFile {
    static constexpr uint64_t kSize = uint64_t{4} << 20;  // the smallest that is cloned

    ReplicatedFile() {
        client.start();
        file = *client.create("f");
        overwrite(1);
    }
    void overwrite(uint64_t seed) {
        REQUIRE(client.write(file.handle, 0, pattern(seed, kSize)).is_ok());
        REQUIRE(client.fsync(file.handle).is_ok());
    }
    wire::ChunkGrantT chunk_of(const Opened& opened) {
        return cluster.chunks(opened.attr.ino).at(0);
    }
    size_t chunkd_of(const Opened& opened, size_t member) {
        return chunk_of(opened).members.at(member) - Cluster::chunkd_id(0);
    }
    static bool is_request(const Frame& frame, Method method) {
        return frame.kind == FrameKind::request && frame.method == static_cast<uint16_t>(method);
    }

    Cluster cluster;
    TestClient client{cluster};
    Opened file;
};

TEST_CASE("a joiner keeps a write that has overtaken the copy of its blocks [11]") {
    ReplicatedFile t;
    const size_t joiner = t.chunkd_of(t.file, 2);
    t.cluster.kill_chunkd(joiner);
    t.overwrite(2);
    REQUIRE(t.chunk_of(t.file).members.size() == 2);
    int copies = 0;
    t.cluster.network.inspect = [&](sim::ProcessId, sim::ProcessId, const Frame& frame) {
        if (!ReplicatedFile::is_request(frame, Method::copy_blocks)) return sim::Fate();
        ++copies;
        return sim::Fate{.late = kSecond};
    };
    t.cluster.start_chunkd(joiner);
    REQUIRE(t.cluster.run_until([&] { return copies > 0; }, kMinute));
    t.overwrite(3);
    t.cluster.run_for(3 * kSecond);
    REQUIRE(t.chunk_of(t.file).members.size() == 3);
    CHECK(copies == 4);  // 1 MiB each: none was repeated
    const auto stored = t.cluster.servers().chunkd(joiner).chunkd->store()->read(
        ChunkId{t.chunk_of(t.file).chunk}, 0, ReplicatedFile::kSize);
    REQUIRE(stored.is_ok());
    CHECK(std::ranges::equal(stored->data.view(), pattern(3, ReplicatedFile::kSize)));
}

TEST_CASE("a cloned chunk keeps its origin until every replica has the data") {
    ReplicatedFile t;
    const Opened clone = *t.client.create("clone");
    const auto shared = t.client.wait<uint64_t>([&](const Done<uint64_t>& done) {
        t.client.vfs->copy_file_range(
            {}, t.file.handle, 0, clone.handle, 0, ReplicatedFile::kSize, done);
    });
    REQUIRE(shared.is_ok());
    const uint64_t origin = t.chunk_of(t.file).chunk;
    REQUIRE(t.chunk_of(clone).chunk == origin);
    int lost = 0;
    t.cluster.network.inspect = [&](sim::ProcessId, sim::ProcessId, const Frame& frame) {
        if (!ReplicatedFile::is_request(frame, Method::replicate)) return sim::Fate();
        ++lost;
        return sim::Fate{.lost = true};
    };
    Bytes expected = pattern(1, ReplicatedFile::kSize);
    expected[0] = 0;
    REQUIRE(t.client.write(clone.handle, 0, {0}).is_ok());
    std::optional<Status> synced;
    t.client.vfs->fsync({}, clone.handle, false, [&](const Status& status) { synced = status; });
    t.cluster.run_for(kSecond / 2);
    REQUIRE(lost > 0);
    CHECK(t.chunk_of(clone).origin == origin);
    // Only the primary has cloned the data.
    t.cluster.kill_chunkd(t.chunkd_of(clone, 0));
    t.cluster.network.inspect = nullptr;
    REQUIRE(t.cluster.run_until([&] { return synced.has_value(); }, kMinute));
    CHECK(synced.value_or(Status(Errc::timeout)).is_ok());
    const auto read = t.client.read(clone.handle, 0, ReplicatedFile::kSize);
    CHECK((read && *read == expected));
}

}  // namespace
}  // namespace lumeofs::client_test

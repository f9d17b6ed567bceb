// SPDX-License-Identifier: Apache-2.0
// Spare chunks (I33): a series of synced files writes its data beside the allocation.
#include "common/wire/bounds.h"
#include "metad/namespace/state_machine.h"
#include "metad/server.h"
#include "tests/support/world/cluster.h"
#include "tests/unit/client/namer.h"
#include "tests/unit/tier.h"

namespace lumeofs::client_test {
namespace {

struct Series {
    static constexpr uint64_t kSize = 64 * 1024;

    explicit Series(const sim::Shape& shape = {.metads = 3, .clients = 0}, bool defers = true)
        : cluster(shape, 1), writer(cluster, 7, defers) {
        cluster.traffic.rewrite = [this](const wire::MutationT& mutation) {
            note(mutation.op);
            if (!mutation.batch) return;
            for (const auto& logged : mutation.batch->ops) note(logged->op);
        };
    }

    void note(const wire::MutationOpUnion& op) {
        if (const auto* allocate = op.AsAllocate()) offered[allocate->ino] = allocate->spare;
    }
    Opened begin_file() {
        Opened file = *writer.create_in(dir, std::to_string(files.size()));
        files.push_back(file.attr.ino);
        REQUIRE(writer.write(file.handle, 0, pattern(files.size(), kSize)).is_ok());
        return file;
    }
    void add(int count = 1) {
        for (int i = 0; i < count; ++i) {
            const Opened file = begin_file();
            REQUIRE(writer.fsync(file.handle).is_ok());
            REQUIRE(writer.close(file.handle).is_ok());
        }
    }
    uint64_t last_offered() { return offered.at(files.back().value); }
    uint64_t last_chunk() { return cluster.chunks(files.back()).at(0).chunk; }
    void disconnect() {
        writer.cut_off();
        cluster.network.reset_links(cluster.leader() + 1, writer.id);
    }
    void verify(bool stays_connected = false) {
        TestClient reader(cluster, 8);
        reader.start();
        for (size_t i = 0; i < files.size(); ++i) {
            const Result<Bytes> bytes = reader.read(reader.open(files[i], 0)->handle, 0, 2 * kSize);
            REQUIRE_MESSAGE(bytes.is_ok(), bytes.status().to_string());
            CHECK((*bytes == pattern(i + 1, kSize)));
        }
        if (!stays_connected) disconnect();
        cluster.run_for((stays_connected ? kMinute : 0) + 10 * kSecond);
        auto& state = cluster.leading().state();
        CHECK(state.chunks({}, 1'000).size() == files.size());
        CHECK(state.orphans({}, 10).empty());
    }

    Cluster cluster;
    Namer writer;
    InodeId dir = kRootInode;
    std::vector<InodeId> files;
    std::map<uint64_t, uint64_t> offered;  // the spare that each file's Allocate has named
};

TEST_CASE("spare chunks: a series of synced files uses them, and leaves none behind") {
    for (const bool defers : {true, false}) {
        Series series({.metads = 3, .clients = 0}, defers);
        series.add(2);
        CHECK(series.last_offered() == 0);
        const uint64_t writes = series.writer.vfs->status().chunk_requests;
        for (int i = 0; i < 30; ++i) {
            series.add();
            CHECK(series.last_offered() == series.last_chunk());
        }
        CHECK(series.writer.vfs->status().chunk_requests == writes + 30);
        series.verify();
    }
}

TEST_CASE("spare chunks: in a new directory, a slow series takes two commits for each file") {
    Series series;
    series.dir = series.writer.mkdir(kRootInode, "new")->ino;
    series.add(3);
    const uint64_t before = series.cluster.traffic.mutations;
    for (int i = 0; i < 20; ++i) {
        series.cluster.run_for(60 * kMillisecond);
        series.add();
    }
    CHECK(series.cluster.traffic.mutations - before == 2 * 20);
    series.verify();
}

TEST_CASE("spare chunks: single files get none") {
    Series series({.metads = 1, .clients = 0});
    for (int i = 0; i < 2; ++i) {
        series.add();
        CHECK(series.cluster.leading().state().orphans({}, 10).empty());
        series.cluster.run_for(kMinute);
    }
}

TEST_CASE("spare chunks: a file now and then uses them") {
    Series series({.metads = 1, .clients = 0});
    series.add(2);
    for (int i = 0; i < 4; ++i) {
        series.cluster.run_for(20 * kSecond);
        series.add();
        CHECK(series.last_offered() == series.last_chunk());
    }
    series.verify(true);
}

TEST_CASE(
    "spare chunks: they end early with a connection, a chunkd or a drain, and are not missed") {
    Series series({.metads = 3, .chunkds = 4, .clients = 0});
    Cluster& cluster = series.cluster;
    series.add(2);
    cluster.run_for(10 * kSecond);
    const auto has_spares = [&] { return !cluster.leading().state().orphans({}, 10).empty(); };
    REQUIRE(has_spares());
    SUBCASE("a connection") { series.disconnect(); }
    SUBCASE("a chunkd") {
        auto& state = cluster.leading().state();
        const NodeId node = state.chunk_at(state.orphans({}, 1).at(0), 1)->members.at(0);
        cluster.kill_chunkd(node.value - Cluster::chunkd_id(0));
        cluster.run_for(5 * kSecond);
    }
    SUBCASE("a drain") {
        auto& state = cluster.leading().state();
        const NodeId node = state.chunk_at(state.orphans({}, 1).at(0), 1)->members.at(0);
        REQUIRE(cluster.admin({"POST", "/nodes/" + node.to_string() + "/decommission"}).is_ok());
    }
    cluster.run_for(5 * kSecond);
    CHECK_FALSE(has_spares());
    series.writer.join_again();
    series.add();
    CHECK(series.last_offered() != series.last_chunk());
    series.verify();
}

TEST_CASE("spare chunks: a change of policy leaves them alone") {
    Series series({.metads = 1, .chunkds = 4, .clients = 0});
    Cluster& cluster = series.cluster;
    series.add(2);
    REQUIRE(cluster.admin({"PUT", "/policy", {{"path", "/"}, {"policy", "replica:4"}}}).is_ok());
    cluster.run_for(30 * kSecond);
    REQUIRE(cluster.chunks(series.files.back()).at(0).members.size() == 4);
    auto& state = cluster.leading().state();
    CHECK(state.chunk_at(state.orphans({}, 1).at(0), 1)->wanted == 3);
}

TEST_CASE("spare chunks: the data is written before the allocation is answered") {
    Series series;
    series.add(3);
    const Opened file = series.begin_file();
    series.cluster.traffic.meta.delay_once = kSecond / 4;
    std::optional<Status> synced;
    series.writer.vfs->fsync(series.writer.caller, file.handle, false, [&](Status status) {
        synced = std::move(status);
    });
    series.cluster.run_for(kSecond / 5);
    CHECK(!synced);
    CHECK(series.cluster.traffic.last_write.contains(series.last_offered()));
    REQUIRE(series.cluster.run_until([&] { return synced.has_value(); }));
    CHECK(synced->is_ok());
    REQUIRE(series.writer.close(file.handle).is_ok());
    series.verify();
}

TEST_CASE("spare chunks: a file that cannot have its spare is written again") {
    Series series({.metads = 3, .chunkds = 4, .clients = 0});
    series.add(3);
    REQUIRE(
        series.cluster.admin({"PUT", "/policy", {{"path", "/"}, {"policy", "replica:4"}}}).is_ok());
    series.add();
    REQUIRE(series.last_offered() != 0);
    CHECK(series.last_offered() != series.last_chunk());
    CHECK(series.cluster.chunks(series.files.back()).at(0).members.size() == 4);
    series.add(3);
    CHECK(series.last_offered() == series.last_chunk());
    series.verify();
}

TEST_CASE("spare chunks: another session cannot take one") {
    Series series;
    series.add(3);
    auto& state = series.cluster.leading().state();
    const uint64_t spare =
        state.chunk_at(state.orphans({}, 1).at(0), kMaxSparesPerAllocate)->id.value;
    TestClient other(series.cluster, 9);
    other.start();
    const Opened file = *other.create("other");
    bool asked = false;
    series.cluster.traffic.rewrite = [&](wire::MutationT& mutation) {
        if (auto* allocate = mutation.op.AsAllocate()) allocate->spare = spare, asked = true;
    };
    REQUIRE(other.write(file.handle, 0, pattern(1, 9'000)).is_ok());
    REQUIRE(other.fsync(file.handle).is_ok());
    REQUIRE(asked);
    REQUIRE(state.any_chunk(ChunkId{spare}));
    CHECK(series.cluster.chunks(file.attr.ino).at(0).chunk != spare);
}

TEST_CASE("spare chunks: their holder lies in no exported subtree") {
    Series series;
    series.dir = series.writer.mkdir(kRootInode, "exported")->ino;
    series.add(3);
    auto& state = series.cluster.leading().state();
    std::map<InodeId, bool> known;
    CHECK(!state.is_below(state.orphans({}, 1).at(0), series.dir, &known));
}

TEST_CASE("spare chunks: a series loses nothing when a server or the client's link fails") {
    for (uint64_t seed = 1; seed <= short_or_long(6, 24); ++seed) {
        CAPTURE(seed);
        Series series({.metads = 3, .chunkds = 4, .clients = 0}, seed % 2 == 0);
        Cluster& cluster = series.cluster;
        Prng prng(seed);
        series.add(3);
        const size_t leader = cluster.leader(), chunkd = prng.below(4);
        const Nanos at = cluster.now() + static_cast<Nanos>(prng.below(20'000)) * kMicrosecond;
        const auto set_up = [&](bool up) {
            if (seed % 3 == 0) up ? cluster.start_metad(leader) : cluster.kill_metad(leader);
            if (seed % 3 == 1) up ? cluster.start_chunkd(chunkd) : cluster.kill_chunkd(chunkd);
            if (seed % 3 == 2) up ? series.writer.join_again() : series.writer.cut_off();
        };
        cluster.world.at(at, [&] { set_up(false); });
        cluster.world.at(at + 7 * kSecond, [&] { set_up(true); });
        while (cluster.now() < at) series.add();
        series.add(5);
        cluster.run_for(8 * kSecond);
        series.verify();
    }
}

}  // namespace
}  // namespace lumeofs::client_test

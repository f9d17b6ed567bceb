// SPDX-License-Identifier: Apache-2.0
// All metads are put back to an earlier state, under chunkds and a mount that know a later one.
#include "tests/unit/client/fixture.h"

namespace lumeofs::client_test {
namespace {

struct PutBack {
    PutBack() {
        a.start();
        kept = a.written("kept", bytes);
        back = cluster.metads_of_now();
        // Each cut is an epoch that the earlier state does not know.
        for (uint64_t more : {3, 2, 1, 0}) REQUIRE(a.truncate(kept, bytes.size() + more).is_ok());
        const auto file = a.open(kept);
        REQUIRE(a.write(file->handle, 0, bytes).is_ok());
        REQUIRE(a.close(file->handle).is_ok());
        later = a.written("later", bytes);
        later_chunk = cluster.chunks(later).at(0).chunk;
        cluster.run_for(65 * kSecond);
    }
    bool is_old() {
        cluster.run_for(15 * kSecond);
        return cluster.admin({"GET", "/cluster/status"}).json.compact().find("METADATA_OLD") !=
               std::string::npos;
    }
    Bytes contents(InodeId ino) { return *a.read(a.open(ino)->handle, 0, 2 * bytes.size()); }

    Cluster cluster{1, 3};
    TestClient a{cluster};
    const Bytes bytes = pattern(1, 100'000);
    InodeId kept, later;
    uint64_t later_chunk = 0;
    std::function<void()> back;
};

}  // namespace

TEST_CASE("metads that were put back serve nobody, and the right disks lose nothing") {
    PutBack t;
    const auto forth = t.cluster.metads_of_now();
    t.cluster.kill_chunkds();  // only their disks remember
    t.back();
    for (size_t i = 0; i < Cluster::kChunkds; ++i) t.cluster.start_chunkd(i);
    REQUIRE(t.is_old());
    const auto made =
        begin<Attr>([&](auto done) { t.a.vfs->mkdir({}, kRootInode, "d", 0755, done); });
    for (int i = 0; i < 20; ++i) t.cluster.change_leader();  // terms and entries pass the chunkds'
    CHECK(t.is_old());
    CHECK(!made->has_value());
    forth();
    REQUIRE(!t.is_old());
    CHECK(made->value().is_ok());
    CHECK(t.contents(t.later) == t.bytes);
    CHECK(t.cluster.admin({"POST", "/raft/adopt", {{"lost", true}}}).status == 409);
}

TEST_CASE("old metadata that is adopted gives no id twice, and its cuts count") {
    PutBack t;
    std::set<uint64_t> chunks = {t.later_chunk};
    for (int time = 0; time < 2; ++time) {
        t.back();
        REQUIRE(t.is_old());
        CHECK(t.cluster.admin({"POST", "/raft/adopt"}).error_code() == "would_lose_data");
        REQUIRE(t.cluster.admin({"POST", "/raft/adopt", {{"lost", true}}}).is_ok());
        t.cluster.change_leader();
        REQUIRE(!t.is_old());
        CHECK(t.a.names() == std::set<std::string>{"kept"});
        CHECK(generation_of(Epoch{t.cluster.chunks(t.kept).at(0).epoch}) == time + 1);
        CHECK(t.contents(t.kept) == t.bytes);
        const InodeId fresh = t.a.written("fresh", pattern(2, 9'000));
        CHECK(fresh != t.later);
        CHECK(chunks.insert(t.cluster.chunks(fresh).at(0).chunk).second);
        CHECK(t.contents(fresh) == pattern(2, 9'000));
    }
    REQUIRE(t.a.truncate(t.kept, 5'000).is_ok());
    REQUIRE(t.a.truncate(t.kept, 6'000).is_ok());
    CHECK(t.contents(t.kept).back() == 0);
}

TEST_CASE("a group that goes on from its last disk begins a new generation") {
    PutBack t;
    t.cluster.empty_metad(1);
    t.cluster.empty_metad(2);
    t.cluster.run_for(10 * kSecond);
    REQUIRE(t.cluster.admin({"POST", "/raft/recover"}, 0).is_ok());
    REQUIRE(!t.is_old());
    CHECK(generation_of(Epoch{t.cluster.chunks(t.later).at(0).epoch}) == 1);
    CHECK(t.contents(t.later) == t.bytes);
}

TEST_CASE("what was appended after the adopted state does not show in a hole") {
    PutBack t;
    const HandleId file = t.a.open(t.kept)->handle;
    REQUIRE(t.a.write(file, t.bytes.size(), t.bytes).is_ok());
    REQUIRE(t.a.close(file).is_ok());
    t.back();
    REQUIRE(t.is_old());
    REQUIRE(t.cluster.admin({"POST", "/raft/adopt", {{"lost", true}}}).is_ok());
    REQUIRE(!t.is_old());
    REQUIRE(t.a.truncate(t.kept, 2 * t.bytes.size()).is_ok());
    CHECK(*t.a.read(t.a.open(t.kept)->handle, t.bytes.size(), 100) == Bytes(100));
}

TEST_CASE("old metadata is found out however far it has got without the chunkds") {
    PutBack t;
    t.cluster.kill_chunkds();
    t.back();
    for (int i = 0; i < 200; ++i) t.a.written("small" + std::to_string(i), {1});
    for (int i = 0; i < 5; ++i) t.cluster.change_leader();
    for (size_t i = 0; i < Cluster::kChunkds; ++i) t.cluster.start_chunkd(i);
    CHECK(t.is_old());
    CHECK(t.cluster.admin({"GET", "/health"}).status == 503);
}

TEST_CASE("a member that had been taken out shows nothing old under adopted metadata") {
    for (const auto& [stale, away] :
         {std::pair<size_t, size_t>{0, 1}, {0, 2}, {1, 0}, {1, 2}, {2, 0}, {2, 1}}) {
        PutBack t;
        t.cluster.kill_chunkd(stale);
        const Bytes newer = pattern(2, t.bytes.size());
        const HandleId file = t.a.open(t.kept)->handle;
        REQUIRE(t.a.write(file, 0, newer).is_ok());
        REQUIRE(t.a.close(file).is_ok());
        t.cluster.kill_chunkd(away);
        t.back();
        t.cluster.start_chunkd(stale);
        REQUIRE(t.is_old());
        REQUIRE(t.cluster.admin({"POST", "/raft/adopt", {{"lost", true}}}).is_ok());
        REQUIRE(!t.is_old());
        for (uint64_t seed = 20; seed < 28; ++seed) {  // each asks a member of its choice
            CAPTURE(seed);
            TestClient reader(t.cluster, seed);
            reader.start();
            REQUIRE(*reader.read(reader.open(t.kept, 0)->handle, 0, newer.size()) == newer);
        }
    }
}

TEST_CASE("a mount that is quicker than the chunkds is not served by old metadata") {
    PutBack t;
    t.cluster.kill_chunkds();
    t.back();
    const auto made =
        begin<Attr>([&](auto done) { t.a.vfs->mkdir({}, kRootInode, "d", 0755, done); });
    t.cluster.leader();
    t.cluster.run_for(1'200 * kMillisecond);
    t.cluster.start_chunkd(0);
    CHECK(t.is_old());
    CHECK(!made->has_value());
}

}  // namespace lumeofs::client_test

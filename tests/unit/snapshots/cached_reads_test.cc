// SPDX-License-Identifier: Apache-2.0
// What a mount caches of snapshots: the requests that it saves, and what ends it (N21).
#include "tests/unit/snapshots/fixture.h"

namespace lumeofs::client_test {
namespace {

constexpr uint64_t kSamples = 300;

Bytes sample(uint64_t number) { return pattern(number, number % 3 == 0 ? 100 : 9'000); }

struct DataSet : SnapshotCluster {
    DataSet() : SnapshotCluster(1, 3) {
        REQUIRE(a.make_directory("/top/set").is_ok());
        REQUIRE(a.put("/top/set/f", sample(1)).is_ok());
    }
    void add_samples() {
        for (uint64_t i = 0; i < kSamples; ++i)
            REQUIRE(a.put(fmt::format("/top/set/{}", i), sample(i)).is_ok());
    }
    // The requests to the metads for reading the samples by their paths.
    uint64_t epoch(const std::string& dir, const std::vector<uint64_t>& order) {
        const uint64_t before = cluster.traffic.to_metads();
        for (const uint64_t i : order) REQUIRE(b.get(fmt::format("{}/{}", dir, i)) == sample(i));
        return cluster.traffic.to_metads() - before;
    }
    // After this, `b` reads the file without the leader.
    void cache(const std::string& path) {
        cluster.run_for(10 * kSecond);  // no directory is written or contended any more
        b.get(path);
        const uint64_t before = cluster.traffic.queries;
        REQUIRE(b.get(path) == sample(1));
        REQUIRE(cluster.traffic.queries == before);
    }
    void remove_snapshot(const std::string& name, const std::string& path = "/top") {
        REQUIRE(ask("DELETE", "", {{"path", path}, {"name", name}}).is_ok());
    }
};

std::vector<uint64_t> samples_by_step(uint64_t step) {
    std::vector<uint64_t> order(kSamples);
    for (uint64_t i = 0; i < kSamples; ++i) order[i] = i * step % kSamples;
    return order;
}

}  // namespace

TEST_CASE_FIXTURE(DataSet, "snapshot cache: a first pass asks seldom, and a second one never") {
    add_samples();
    snapshot("s");
    cluster.run_for(10 * kSecond);
    for (const auto& [dir, step] : {std::pair("/top/.snap/s/set", 1U), {"/top/set/.snap/s", 97}}) {
        CHECK(epoch(dir, samples_by_step(step)) <= kSamples / 5);
        CHECK(epoch(dir, samples_by_step(31)) == 0);
    }
}

TEST_CASE_FIXTURE(DataSet,
                  "snapshot cache: the files of a listing are fetched before their opens") {
    add_samples();
    snapshot("s");
    const InodeId dir = b.ino("/top/.snap/s/set");
    REQUIRE(b.list(dir).size() == kSamples + 1);
    const std::vector<uint64_t> all = samples_by_step(1);
    epoch("/top/.snap/s/set", {all.begin(), all.begin() + 100});
    cluster.run_for(kSecond / 10);
    const HandleId next = b.open(b.find(dir, "100")->ino, 0)->handle;
    const Nanos opened_at = cluster.now();
    CHECK(*b.read(next, 0, 9'000) == sample(100));
    CHECK(cluster.now() == opened_at);
}

TEST_CASE_FIXTURE(DataSet, "snapshot cache: it has the extended attributes of that time") {
    const InodeId live = a.ino("/top/set/f");
    REQUIRE(a.set_xattr(live, "user.label", {1}).is_ok());
    snapshot("s");
    REQUIRE(a.set_xattr(live, "user.label", {2}).is_ok());
    cache("/top/.snap/s/set/f");
    const InodeId old = b.ino("/top/.snap/s/set/f");
    const uint64_t before = cluster.traffic.queries;
    CHECK(*b.wait<Bytes>([&](auto done) { b.vfs->getxattr({}, old, "user.label", done); }) ==
          Bytes{1});
    CHECK(cluster.traffic.queries == before);
}

TEST_CASE_FIXTURE(DataSet, "snapshot cache: a listing leaves the access time alone") {
    snapshot("s");
    ClientOptions options = default_mount();
    options.atime = [](bool) { return Atime::relative; };
    PathClient reader(cluster, 3, options);
    const Attr before = *reader.at("/top/.snap/s/set");
    reader.list(before.ino);
    cluster.run_for(kSecond);
    CHECK(reader.getattr(before.ino)->atime == before.atime);
}

TEST_CASE_FIXTURE(DataSet, "snapshot cache: a change of what a path means ends it") {
    snapshot("s");
    REQUIRE(a.put("/top/set/f", sample(2)).is_ok());
    const std::string path = "/top/set/.snap/s/f";
    cache(path);
    const HandleId open = b.open(b.ino(path), 0)->handle;
    SUBCASE("removal") {
        remove_snapshot("s");
        CHECK(b.at(path).code() == Errc::noent);
        CHECK(b.read(open, 0, 10).code() == Errc::stale);
    }
    SUBCASE("removal by the same mount") {
        REQUIRE(b.rmdir(b.ino("/top/.snap"), "s").is_ok());
        CHECK(b.at(path).code() == Errc::noent);
    }
    SUBCASE("removal under a new leader") {
        cluster.change_leader();
        remove_snapshot("s");
        CHECK(b.read(open, 0, 10).code() == Errc::stale);
    }
    SUBCASE("rename") {
        REQUIRE(a.move("/top/.snap/s", "/top/.snap/t").is_ok());
        CHECK(b.at(path).code() == Errc::noent);
        CHECK(b.get("/top/set/.snap/t/f") == sample(1));
        CHECK(*b.read(open, 0, 9'000) == sample(1));
    }
    SUBCASE("a nearer snapshot with that name") {
        snapshot("s", "/top/set");
        CHECK(b.get(path) == sample(2));
    }
    SUBCASE("the directory leaves the tree") {
        REQUIRE(a.move("/top/set", "/set").is_ok());
        CHECK(b.at("/set/.snap/s").code() == Errc::noent);
    }
}

TEST_CASE_FIXTURE(DataSet, "snapshot cache: root's way into a snapshot opens none for a user") {
    REQUIRE(a.set_mode(a.ino("/top"), 0700).is_ok());
    snapshot("s");
    cache("/top/set/.snap/s/f");
    REQUIRE(a.set_mode(a.ino("/top"), 0755).is_ok());
    cluster.run_for(10 * kSecond);
    REQUIRE(b.at("/top/set/.snap/s").is_ok());
    b.caller.uid = b.caller.gid = 1000;
    CHECK(b.at("/top/set/.snap/s").code() == Errc::acces);
}

TEST_CASE_FIXTURE(DataSet, "snapshot cache: a mount that has stood still does not use it") {
    snapshot("s");
    cache("/top/.snap/s/set/f");
    const InodeId file = b.ino("/top/.snap/s/set/f");
    b.loop.pause();
    REQUIRE(a.rmdir(a.ino("/top/.snap"), "s").is_ok());
    const auto opened = begin<Opened>([&](auto done) { b.vfs->open({}, file, 0, done); });
    b.loop.resume();
    REQUIRE(cluster.run_until([&] { return opened->has_value(); }));
    CHECK((*opened)->code() == Errc::stale);
}

TEST_CASE_FIXTURE(DataSet, "snapshot cache: it serves a tree that another mount keeps writing") {
    snapshot("s", "/top/set");
    const InodeId dir = b.ino("/top/set/.snap/s"), live = a.ino("/top/set");
    REQUIRE(a.set_mode(live, 0750).is_ok());  // ends the reader's lease on the live directory
    cluster.run_for(10 * kSecond);
    for (int i = 0; i < 20; ++i) REQUIRE(a.file(live, std::to_string(i)).is_ok());
    REQUIRE(cluster.has_lease(a.vfs->status().session, live));
    const auto read_beside_writer = [&](int round) {
        REQUIRE(a.put(fmt::format("/top/set/new{}", round), sample(0)).is_ok());
        const uint64_t before = cluster.traffic.queries;
        const HandleId file = b.open(b.find(dir, "f")->ino, 0)->handle;
        REQUIRE(*b.read(file, 0, 9'000) == sample(1));
        REQUIRE(b.close(file).is_ok());
        const uint64_t queries = cluster.traffic.queries - before;
        cluster.run_for(kSecond / 10);
        return queries;
    };
    uint64_t queries = 0;
    for (int round = 0; round < 50; ++round) queries += read_beside_writer(round);
    CHECK(queries < 10);
}

TEST_CASE_FIXTURE(DataSet, "snapshot cache: its numbers outlast the kernel's, and its leases end") {
    snapshot("s");
    cache("/top/.snap/s/set/f");
    const InodeId file = b.ino("/top/.snap/s/set/f");
    b.vfs->kernel_counts(file, 1);
    b.vfs->kernel_counts(file, -1);
    cluster.run_for(4 * kMinute);
    CHECK(b.at("/top/.snap/s/set/absent").code() == Errc::noent);
    cluster.run_for(15 * kMinute);
    b.cut_off();
    const Nanos began = cluster.now();
    remove_snapshot("s");
    CHECK(cluster.now() - began < kSecond);
}

}  // namespace lumeofs::client_test

// SPDX-License-Identifier: Apache-2.0
// Calls on a new file in a private directory return from memory, in whatever order they come.
#include "client/names/name_log.h"
#include "tests/unit/client/namer.h"

namespace lumeofs::client_test {
namespace {

struct NewFiles {
    static constexpr uint32_t kEmptying = 1 | OpenMode::kTruncate;

    NewFiles() {
        REQUIRE(writer.mkdir(dir, "first").is_ok());  // takes the lease
        REQUIRE(writer.sync_all().is_ok());
        began = cluster.now();
    }
    bool has_waited() const { return cluster.now() - began > 0; }
    Result<Bytes> contents(const std::string& name) {
        LFS_ASSIGN(const Attr attr, reader.find(dir, name));
        LFS_ASSIGN(const Opened file, reader.open(attr.ino, 0));
        return reader.read(file.handle, 0, kMaxIoBytes);
    }
    void crash_writer() {
        writer.cut_off();
        cluster.run_for(kSessionTimeout + 3 * kSecond);
    }
    // The log reaches the leader, but no data reaches a chunkd.
    void commit_only_names() {
        cluster.traffic.mute = {
            Cluster::chunkd_id(0), Cluster::chunkd_id(1), Cluster::chunkd_id(2)};
        cluster.run_for(kSecond / 2);
        crash_writer();
        cluster.traffic.mute.clear();
    }

    Cluster cluster;
    Namer writer{cluster, 1, default_mount()}, reader{cluster, 2, default_mount()};
    const InodeId dir = writer.mkdir(kRootInode, "new")->ino;
    Nanos began = 0;
};

TEST_CASE_FIXTURE(NewFiles, "new files: a second open and a link wait for nothing") {
    const auto size_of = [](uint64_t number) { return number % 2 == 0 ? 100U : 6'000U; };
    for (uint64_t i = 0; i < 8; ++i) {
        const std::string name = std::to_string(i);
        const Opened first = *writer.create_in(dir, "temporary");
        const bool stays_open = i < 4;
        if (!stays_open) REQUIRE(writer.close(first.handle).is_ok());
        const HandleId second = writer.open(first.attr.ino, i % 4 < 2 ? kEmptying : 1)->handle;
        REQUIRE(writer.write(second, 0, pattern(i, size_of(i))).is_ok());
        REQUIRE(writer.close(second).is_ok());
        REQUIRE(writer.rename(dir, "temporary", dir, name).is_ok());
        REQUIRE(writer.link(first.attr.ino, dir, name + "b").is_ok());
        if (stays_open) REQUIRE(writer.close(first.handle).is_ok());
        CHECK_FALSE(has_waited());
    }
    for (uint64_t i = 0; i < 8; ++i)
        CHECK(*contents(std::to_string(i) + "b") == pattern(i, size_of(i)));
}

TEST_CASE_FIXTURE(NewFiles, "new files: one that was opened twice is never silently short (A2)") {
    const Opened first = *writer.create_in(dir, "f");
    const InodeId ino = first.attr.ino;
    SUBCASE("its creation is in the log") {}
    SUBCASE("its creation has left while it was open") { REQUIRE(writer.sync(dir).is_ok()); }
    began = cluster.now();
    REQUIRE(writer.close(first.handle).is_ok());
    const HandleId second = writer.open(ino, kEmptying)->handle;
    REQUIRE(writer.write(second, 0, pattern(1, 6'000)).is_ok());
    REQUIRE(writer.close(second).is_ok());
    REQUIRE(writer.link(ino, dir, "link").is_ok());
    REQUIRE_FALSE(has_waited());
    commit_only_names();
    CHECK(contents("f").code() == Errc::io);
    CHECK(contents("link").code() == Errc::io);
}

TEST_CASE_FIXTURE(NewFiles, "new files: one that the cluster has without the mark is not new") {
    const InodeId ino = *writer.file(dir, "f");
    cluster.run_for(NameLog::kInterval + NameLog::kDelay);
    const HandleId second = writer.open(ino, kEmptying)->handle;
    REQUIRE(writer.write(second, 0, pattern(1, 6'000)).is_ok());
    REQUIRE(writer.close(second).is_ok());
    CHECK(cluster.committed(ino).size == 6'000);
}

TEST_CASE_FIXTURE(NewFiles, "new files: one that is closed empty twice gets no mark") {
    const InodeId ino = *writer.file(dir, "f");
    REQUIRE(writer.close(writer.open(ino, 1)->handle).is_ok());
    const uint64_t before = cluster.traffic.mutations;
    REQUIRE(writer.sync(dir).is_ok());
    CHECK(cluster.committed(ino).flags == 0);
    cluster.run_for(kSecond);
    CHECK(cluster.traffic.mutations == before + 1);
}

}  // namespace
}  // namespace lumeofs::client_test

// SPDX-License-Identifier: Apache-2.0
// Calls on a new file in a private directory return from memory, in whatever order they come.
#include <fmt/format.h>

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

TEST_CASE_FIXTURE(NewFiles, "new files: fallocate waits for nothing, and takes its space") {
    uint32_t mode = 0;
    SUBCASE("within the file") {}
    SUBCASE("behind its end") { mode = kFallocateKeepSize; }
    const std::vector<std::pair<uint64_t, uint64_t>> sizes{
        {300, 300}, {300, 0}, {20'000, 20'000}, {20'000, 100}, {20'000, 0}, {8'192, 30'000}};
    for (const auto& [reserved, written] : sizes) {
        const Opened file = *writer.create_in(dir, fmt::format("{}-{}", reserved, written));
        REQUIRE(writer.punch(file.handle, mode, 0, reserved).is_ok());
        const Attr attr = *writer.getattr(file.attr.ino);
        CHECK(attr.size == (mode == 0 ? reserved : 0));
        if (reserved > kInlineMax) CHECK(attr.allocated >= reserved);
        if (written > 0) REQUIRE(writer.write(file.handle, 0, pattern(1, written)).is_ok());
        REQUIRE(writer.close(file.handle).is_ok());
    }
    CHECK_FALSE(has_waited());
    REQUIRE(writer.sync_all().is_ok());
    for (const auto& [reserved, written] : sizes) {
        const std::string name = fmt::format("{}-{}", reserved, written);
        CAPTURE(name);
        Bytes expected = pattern(1, written);
        if (mode == 0) expected.resize(std::max(reserved, written));
        CHECK(*contents(name) == expected);
        const wire::AttrT stored = cluster.committed(reader.find(dir, name)->ino);
        if (reserved > kInlineMax) CHECK(stored.allocated >= reserved);
        CHECK((stored.reserved_end > stored.size) ==
              (reserved > kInlineMax && reserved > expected.size()));
    }
}

TEST_CASE_FIXTURE(NewFiles, "new files: a synced reservation takes writes on full disks (I14)") {
    constexpr uint64_t kReserved = 900'000;
    const Opened file = *writer.create_in(dir, "f");
    uint32_t mode = 0;
    SUBCASE("within the file") {}
    SUBCASE("behind its end") { mode = kFallocateKeepSize; }
    REQUIRE(writer.punch(file.handle, mode, 0, kReserved).is_ok());
    REQUIRE_FALSE(has_waited());
    REQUIRE(writer.fsync(file.handle).is_ok());
    REQUIRE(writer.close(file.handle).is_ok());
    const HandleId other = reader.create("other")->handle;
    REQUIRE(reader.punch(other, 0, 0, kReserved).is_ok());
    cluster.fill_chunkds();
    for (uint64_t end = kReserved; reader.punch(other, 0, end, kReserved / 8).is_ok();)
        end += kReserved / 8;
    const HandleId again = reader.open(file.attr.ino)->handle;
    REQUIRE(reader.write(again, 0, pattern(1, kReserved)).is_ok());
    CHECK(reader.fsync(again).is_ok());
}

TEST_CASE_FIXTURE(NewFiles, "new files: a truncation releases a buffered reservation") {
    const Opened file = *writer.create_in(dir, "f");
    REQUIRE(writer.punch(file.handle, kFallocateKeepSize, 0, 100'000).is_ok());
    REQUIRE(writer.truncate(file.attr.ino, 0, file.handle).is_ok());
    REQUIRE(writer.write(file.handle, 0, pattern(1, 5'000)).is_ok());
    REQUIRE(writer.fsync(file.handle).is_ok());
    CHECK(cluster.committed(file.attr.ino).allocated == 2 * kBlockSize);
    CHECK(cluster.committed(file.attr.ino).reserved_end == 0);
}

TEST_CASE_FIXTURE(NewFiles, "new files: a reserved one never reads as zeros after a crash (A2)") {
    const Opened file = *writer.create_in(dir, "f");
    REQUIRE(writer.punch(file.handle, 0, 0, 6'000).is_ok());
    REQUIRE(writer.write(file.handle, 0, pattern(1, 6'000)).is_ok());
    REQUIRE(writer.close(file.handle).is_ok());
    commit_only_names();
    CHECK(contents("f").code() == Errc::io);
}

TEST_CASE_FIXTURE(NewFiles, "new files: any other fallocate is durable") {
    InodeId in = dir;
    uint64_t length = 20'000;
    bool is_synced = false;
    SUBCASE("in an existing directory") { in = kRootInode; }
    SUBCASE("a large one") { length = 1 << 20; }
    SUBCASE("after an fsync") { is_synced = true; }
    const Opened file = *writer.create_in(in, "f");
    if (is_synced) REQUIRE(writer.fsync(file.handle).is_ok());
    REQUIRE(writer.punch(file.handle, 0, 0, length).is_ok());
    CHECK(cluster.committed(file.attr.ino).allocated >= length);
}

}  // namespace
}  // namespace lumeofs::client_test

// SPDX-License-Identifier: Apache-2.0
// Answers about a file include the stores into its mappings [104]. The test is the kernel.
#include "tests/unit/client/namer.h"

namespace lumeofs::client_test {
namespace {

// A file without data, and one mount that has it mapped for writing.
struct SparseMapping {
    static constexpr uint64_t kSize = 8 << 20, kStored = 2 << 20;

    explicit SparseMapping(const ClientOptions& options = {}) : local(cluster, 1, options) {
        local.vfs->set_kernel([this](InodeId, const auto&, const Task& done) { sweep(done); },
                              [](InodeId, const auto&, const Task& done) { done(); });
        ino = remote.written("f", {});
        REQUIRE(remote.truncate(ino, kSize).is_ok());
        cluster.run_for(kSecond);  // its close reaches the leader
        handle = local.open(ino)->handle;
    }
    void fault(HandleId through, uint64_t offset) {
        const auto read = [&](auto done) {
            local.vfs->read_pages({}, through, {offset, kBlockSize}, done);
        };
        REQUIRE(local.wait<ReadData>(read).is_ok());
    }
    void store(uint64_t offset = kStored) {
        fault(handle, offset);
        dirty.insert(offset);
    }
    // As Linux 6.1 with pages that are already being written back: it awaits no answer.
    void sweep(const Task& done) {
        ++sweeps;
        for (const uint64_t offset : std::exchange(dirty, {})) {
            const auto written = [this](const Result<uint64_t>& count) { refused += !count; };
            const Buffer data = Buffer::copy_of(View(page));
            local.vfs->write(
                {}, handle, offset, data, written, Append::no, Sync::none, Way::of_page);
        }
        local.loop.post(done);
    }
    Bytes read_remotely(InodeId file) {
        return *remote.read(remote.open(file, 0)->handle, kStored, kBlockSize);
    }

    Cluster cluster;
    Namer local, remote{cluster, 2, ClientOptions{}};
    InodeId ino;
    HandleId handle = 0;
    const Bytes page = pattern(1, kBlockSize);
    std::set<uint64_t> dirty;
    int sweeps = 0, refused = 0;
};

TEST_CASE("mapped stores: a seek finds them") {
    SparseMapping t;
    constexpr uint64_t kAt = SparseMapping::kStored;
    for (Namer* mount : {&t.local, &t.remote}) {
        const uint64_t at = mount == &t.local ? kAt : 2 * kAt;
        const HandleId reader = mount->open(t.ino, 0)->handle;
        t.store(at);
        const Result<uint64_t> data = mount->seek(reader, at - kBlockSize, Seek::data);
        REQUIRE(data.is_ok());
        CHECK(*data == at);
        t.store(at + kBlockSize);
        CHECK(*mount->seek(reader, at, Seek::hole) == at + 2 * kBlockSize);
        CHECK(mount->seek(reader, at + 2 * kBlockSize, Seek::data).code() == Errc::nxio);
    }
}

TEST_CASE("mapped stores: a seek awaits write-backs that wait for buffer space") {
    ClientOptions options;
    options.dirty_limit = kBlockSize;
    SparseMapping t(options);
    for (uint64_t n = 0; n < 16; ++n) t.store(n * kBlockSize);
    SUBCASE("on their mount") { CHECK(*t.local.seek(t.handle, 0, Seek::hole) == 16 * kBlockSize); }
    SUBCASE("on another one") {
        const HandleId reader = t.remote.open(t.ino, 0)->handle;
        CHECK(*t.remote.seek(reader, 0, Seek::hole) == 16 * kBlockSize);
    }
}

TEST_CASE("mapped stores: a seek finds them while a lost lease is taken again") {
    SparseMapping t;
    t.store();
    t.local.cut_off();
    t.cluster.run_for(6 * kSecond);
    t.cluster.forget_lease(t.local.vfs->status().session, t.ino);
    t.local.join_again();
    const Result<uint64_t> data = t.local.seek(t.handle, kInlineMax, Seek::data);
    REQUIRE(data.is_ok());
    CHECK(*data == SparseMapping::kStored);
}

TEST_CASE("mapped stores: a seek keeps the kernel's pages unless they may fill its hole") {
    SparseMapping t;
    SUBCASE("no hole") {
        REQUIRE(t.local.write(t.handle, 0, pattern(2, SparseMapping::kSize)).is_ok());
        t.store();
        CHECK(*t.local.seek(t.handle, 0, Seek::data) == 0);
        CHECK(*t.local.seek(t.handle, 0, Seek::hole) == SparseMapping::kSize);
    }
    SUBCASE("no page in the hole") {
        REQUIRE(t.local.write(t.handle, 0, t.page).is_ok());
        t.store(0);
        CHECK(*t.local.seek(t.handle, 0, Seek::hole) == kBlockSize);
        CHECK(t.local.seek(t.handle, kBlockSize, Seek::data).code() == Errc::nxio);
    }
    SUBCASE("no handle that can store") {
        REQUIRE(t.local.close(t.handle).is_ok());
        const HandleId reader = t.local.open(t.ino, 0)->handle;
        t.fault(reader, SparseMapping::kStored);
        CHECK(t.local.seek(reader, kInlineMax, Seek::data).code() == Errc::nxio);
        CHECK(t.local.getattr(t.ino)->allocated == 0);
        CHECK(t.local.sync_all().is_ok());
    }
    CHECK(t.sweeps == 0);
}

TEST_CASE("mapped stores: their file has a block on every mount") {
    SparseMapping t;
    CHECK(t.local.getattr(t.ino)->allocated == 0);
    CHECK(t.remote.getattr(t.ino)->allocated == 0);
    t.store();
    for (Namer* mount : {&t.local, &t.remote}) {
        CHECK(mount->getattr(t.ino)->allocated == kBlockSize);
        CHECK(mount->lookup("f")->allocated == kBlockSize);
    }
    CHECK(t.sweeps == 0);
}

TEST_CASE("mapped stores: a sync of the mount makes them durable") {
    SparseMapping t;
    t.store();
    REQUIRE(t.local.sync_all().is_ok());
    CHECK(t.cluster.committed(t.ino).allocated == kBlockSize);
}

TEST_CASE("mapped stores: a sync of the mount reports their loss") {
    SparseMapping t;
    t.store();
    t.local.cut_off();
    t.cluster.run_for(6 * kSecond);
    std::optional<Status> synced;
    t.local.vfs->sync_all({}, [&](const Status& status) { synced = status; });
    t.local.lose_session();
    REQUIRE(t.local.turn([&] { return synced.has_value(); }));
    CHECK(t.refused == 1);
    CHECK(synced->code() == Errc::io);
}

TEST_CASE("mapped stores: a refused page is a loss") {
    SparseMapping t;
    const auto set_read_only = [&](bool enable) {
        REQUIRE(t.cluster.admin({"POST", "/synceronly", {{"enable", enable}}}).is_ok());
    };
    set_read_only(true);
    t.dirty.insert(0);
    t.sweep([] {});
    REQUIRE(t.local.turn([&] { return t.refused == 1; }));
    set_read_only(false);

    t.store();
    CHECK(t.read_remotely(t.ino) == t.page);  // the next page does not fail with it
    CHECK(t.local.sync_all().code() == Errc::rofs);
    CHECK(t.local.rename(kRootInode, "f", kRootInode, "g").code() == Errc::rofs);
    SUBCASE("a program that syncs is told, and can repair the file") {
        CHECK(t.local.fsync(t.handle).code() == Errc::rofs);
        t.store(0);
        CHECK(t.local.sync_all().is_ok());
        CHECK(t.local.rename(kRootInode, "f", kRootInode, "g").is_ok());
    }
    SUBCASE("no host publishes the file of a program that exits") {
        CHECK(t.local.close(t.handle).code() == Errc::rofs);
        SUBCASE("soon") { t.cluster.run_for(3 * kSecond); }
        SUBCASE("after a sync") { REQUIRE(t.local.sync_all().is_ok()); }
        CHECK(t.remote.rename(kRootInode, "f", kRootInode, "g").code() == Errc::io);
    }
}

TEST_CASE("mapped stores: a page that is written through fails only with its own write-back") {
    SparseMapping t;
    REQUIRE(t.remote.truncate(t.ino, 2 * t.kSize, t.remote.open(t.ino)->handle).is_ok());
    const HandleId locked = t.local.create("locked")->handle;
    const auto lock = [&](auto done) {
        t.local.vfs->lock({}, locked, Lock{.type = LockType::write}, LockWish::wait, done);
    };
    REQUIRE(t.local.wait<Lock>(lock).is_ok());  // F5
    const auto write_pages = [&](size_t bytes) {
        return t.local.wait<uint64_t>([&](auto done) {
            const Buffer data = Buffer::copy_of(View(pattern(1, bytes)));
            t.local.vfs->write(
                {}, t.handle, t.kStored, data, done, Append::no, Sync::none, Way::of_page);
        });
    };
    Errc error = Errc::nospc;
    SUBCASE("after a failed write-back") {
        t.cluster.fill_chunkds();
        t.cluster.run_for(3 * kSecond);
        CHECK(write_pages(t.kSize).code() == error);
        t.cluster.empty_disks();
    }
    SUBCASE("after a refused page") {
        error = Errc::rofs;
        REQUIRE(t.cluster.admin({"POST", "/synceronly", {{"enable", true}}}).is_ok());
        CHECK(write_pages(kBlockSize).code() == error);
        REQUIRE(t.cluster.admin({"POST", "/synceronly", {{"enable", false}}}).is_ok());
    }
    t.cluster.run_for(kMinute);
    CHECK(write_pages(kBlockSize).is_ok());
    CHECK(t.read_remotely(t.ino) == t.page);
    CHECK(t.local.fsync(t.handle).code() == error);
}

TEST_CASE("mapped stores: a full cluster ends the faults of their program, and they are saved") {
    SparseMapping t;
    const auto fault = [&](HandleId through) {
        const auto read = [&](auto done) { t.local.vfs->read_pages({}, through, {0, 1}, done); };
        return t.local.wait<ReadData>(read).code();
    };
    t.store();
    t.cluster.fill_chunkds();
    t.cluster.run_for(3 * kSecond);
    t.sweep([] {});
    REQUIRE(t.local.turn([&] { return t.local.vfs->status().recovery_pending != 0; }));
    CHECK(fault(t.handle) == Errc::nospc);

    t.cluster.empty_disks();
    SUBCASE("a program that starts again") {
        CHECK(fault(t.local.open(t.ino)->handle) == Errc::ok);
    }
    SUBCASE("a program that syncs") {
        CHECK(t.local.fsync(t.handle).code() == Errc::nospc);
        CHECK(fault(t.handle) == Errc::ok);
    }
    t.cluster.run_for(kMinute);
    REQUIRE(t.local.turn([&] { return t.local.vfs->status().recovery_pending == 0; }));
    const Result<Attr> recovery = t.remote.find(kRootInode, "lost+found-0");
    REQUIRE(recovery.is_ok());
    CHECK(t.read_remotely(t.remote.find(recovery->ino, "f")->ino) == t.page);
}

TEST_CASE("mapped stores: retries in a full cluster keep a bounded number of copies") {
    SparseMapping t;
    t.cluster.fill_chunkds();
    t.cluster.run_for(3 * kSecond);
    for (int retry = 0; retry < 300; ++retry) {
        t.store();
        t.sweep([] {});
        REQUIRE(t.local.fsync(t.handle).code() == Errc::nospc);
    }
    CHECK(t.local.vfs->status().recovery_pending == 256);
}

TEST_CASE("mapped stores: a read-only volume serves pages until a program stores into one") {
    SparseMapping t;
    REQUIRE(t.cluster.admin({"POST", "/synceronly", {{"enable", true}}}).is_ok());
    const HandleId reader = t.local.open(t.ino, 0)->handle;
    for (const HandleId through : {t.handle, reader}) {
        const int sweeps = t.sweeps;
        t.fault(through, 0);
        REQUIRE(t.local.turn([&] { return t.sweeps > sweeps; }));
    }
    t.store();
    REQUIRE(t.local.turn([&] { return t.refused == 1; }));
    t.cluster.run_for(kSecond);
    const auto read = [&](auto done) { t.local.vfs->read_pages({}, t.handle, {0, 1}, done); };
    CHECK(t.local.wait<ReadData>(read).code() == Errc::rofs);
}

TEST_CASE("mapped stores: a snapshot and a clone have them") {
    SparseMapping t;
    InodeId copy;
    SUBCASE("snapshot") {
        t.store();
        const InodeId snapshot = t.remote.mkdir(t.remote.lookup(".snap")->ino, "s")->ino;
        copy = t.remote.find(snapshot, "f")->ino;
    }
    SUBCASE("clone") {
        const HandleId from = t.remote.open(t.ino, 0)->handle;
        const Opened to = *t.remote.create("clone");
        t.store();
        const auto clone = [&](auto done) {
            t.remote.vfs->copy_file_range({}, from, 0, to.handle, 0, SparseMapping::kSize, done);
        };
        REQUIRE(*t.remote.wait<uint64_t>(clone) == SparseMapping::kSize);
        copy = to.attr.ino;
    }
    CHECK(t.read_remotely(copy) == t.page);
}

}  // namespace
}  // namespace lumeofs::client_test

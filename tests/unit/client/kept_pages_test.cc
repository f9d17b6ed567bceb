// SPDX-License-Identifier: Apache-2.0
// Which operations cost the kernel its pages of a file. The test is the kernel.
#include <sys/stat.h>

#include "client/mount.h"
#include "tests/unit/client/namer.h"

namespace lumeofs::client_test {
namespace {

// The local mount has read the file into pages through `handle`.
struct CachedFile {
    static constexpr uint64_t kWholePages = 1 << 20, kSize = kWholePages + 100;

    explicit CachedFile(uint32_t flags) {
        const auto forget = [this](InodeId, const auto& ranges, const Task& done) {
            for (const DataRange& range : ranges) kept = std::min(kept, range.offset);
            write_back();
            local.loop.post(done);
        };
        local.vfs->set_kernel(forget, forget);
        KernelFiles files;
        files.act = [this](InodeId, PageAction action, const auto& done) {
            const bool evicts = action == PageAction::evict, is_done = evicts || can_write_back;
            if (is_done) evicts ? void(++evictions) : write_back();
            local.loop.post([=] { done(is_done); });
        };
        local.vfs->parts().pages.set_kernel_files(std::move(files));
        ino = remote.written("f", pattern(1, kSize));
        cluster.run_for(kSecond);
        handle = local.open(ino, flags)->handle;
        const auto read = [&](auto done) { local.vfs->read_pages({}, handle, {0, kSize}, done); };
        REQUIRE(local.wait<ReadData>(read).is_ok());
        cluster.run_for(kSecond);
        kept = kSize;
    }
    void write_back() {
        if (!std::exchange(is_dirty, keeps_storing)) return;
        const auto written = [](const Result<uint64_t>& count) { CHECK(count.is_ok()); };
        const Buffer data = Buffer::copy_of(View(page));
        local.vfs->write({}, handle, 0, data, written, Append::no, Sync::none, Way::of_page);
    }
    void write_remotely(uint64_t offset) {
        const HandleId writer = remote.open(ino, 1)->handle;
        REQUIRE(remote.write(writer, offset, pattern(3, 10)).is_ok());
        REQUIRE(remote.fsync(writer).is_ok());
        REQUIRE(remote.close(writer).is_ok());
    }
    void append_remotely(HandleId writer) {
        const Buffer line = Buffer::copy_of(pattern(4, 10));
        const auto append = [&](auto done) {
            remote.vfs->write({}, writer, 0, line, done, Append::yes);
        };
        REQUIRE(remote.wait<uint64_t>(append).is_ok());
    }
    uint64_t read_last_page() {
        const DataRange last{kWholePages, kBlockSize};
        const auto read = [&](auto done) { local.vfs->read_pages({}, handle, last, done); };
        return local.wait<ReadData>(read)->size;
    }
    InodeId snapshot() {
        return remote.find(remote.mkdir(remote.lookup(".snap")->ino, "s")->ino, "f")->ino;
    }

    Cluster cluster{1, 3};
    Namer local{cluster, 1, default_mount()}, remote{cluster, 2, ClientOptions{}};
    InodeId ino;
    HandleId handle = 0;
    const Bytes page = pattern(2, kBlockSize);  // that a program has stored, if `is_dirty`
    bool can_write_back = true;
    bool is_dirty = false, keeps_storing = false;
    uint64_t kept = 0;  // the kernel has its pages up to here
    int evictions = 0;
};

TEST_CASE("kept pages: only another mount's write takes those of an open file") {
    for (const uint32_t flags : {0U, 2U}) {
        CAPTURE(flags);
        CachedFile t(flags);
        REQUIRE(t.remote.set_mode(t.ino, 0600).is_ok());
        REQUIRE(t.remote.link(t.ino, kRootInode, "g").is_ok());
        REQUIRE(t.remote.rename(kRootInode, "g", kRootInode, "h").is_ok());
        REQUIRE(t.remote.unlink(kRootInode, "h").is_ok());
        REQUIRE(t.remote.set_xattr(t.ino, "user.a", {1}).is_ok());
        t.snapshot();
        REQUIRE(t.remote.read(t.remote.open(t.ino, 0)->handle, 0, 1).is_ok());
        CHECK(t.local.getattr(t.ino)->mode == (S_IFREG | 0600));
        CHECK(t.local.open(t.ino, 0)->keep_cache);
        t.cluster.run_for(kSecond);
        CHECK(t.kept == t.kSize);
        t.write_remotely(0);
        CHECK(t.kept == 0);
    }
}

TEST_CASE("kept pages: another mount's appends take only the last page of an open file (F10)") {
    CachedFile t(0);
    const HandleId writer = t.remote.open(t.ino, 1 | OpenMode::kAppend)->handle;
    for (uint64_t lines = 1; lines <= 3; ++lines) {
        t.append_remotely(writer);
        CHECK(t.read_last_page() == 100 + 10 * lines);
        REQUIRE(t.remote.set_mode(t.ino, 0600).is_ok());
    }
    t.write_remotely(t.kSize + 30);
    t.cluster.run_for(kMinute);
    CHECK(t.local.open(t.ino, 0)->keep_cache);
    CHECK(t.kept == t.kWholePages);
}

TEST_CASE("kept pages: those before an append outlast the close") {
    CachedFile t(0);
    t.write_remotely(t.kSize);
    CHECK(t.read_last_page() == 110);
    REQUIRE(t.local.close(t.handle).is_ok());
    CHECK(t.local.open(t.ino, 0)->keep_cache);
    CHECK(t.kept == t.kWholePages);
}

TEST_CASE("kept pages: those before an append go before any of their bytes changes (F10)") {
    CachedFile t(0);
    const HandleId writer = t.remote.open(t.ino, 1)->handle;
    t.append_remotely(writer);
    REQUIRE(t.kept == t.kWholePages);
    SUBCASE("by the appender") { REQUIRE(t.remote.write(writer, 5, pattern(3, 10)).is_ok()); }
    SUBCASE("under a new leader") {
        t.cluster.change_leader();
        REQUIRE(t.remote.write(writer, 5, pattern(3, 10)).is_ok());
    }
    SUBCASE("by a truncation") { REQUIRE(t.remote.truncate(t.ino, 5).is_ok()); }
    SUBCASE("by a truncation without an open") {
        Namer third(t.cluster, 3, ClientOptions{});
        REQUIRE(third.truncate(t.ino, 5).is_ok());
    }
    SUBCASE("by a program here that may store") { REQUIRE(t.local.open(t.ino, 2).is_ok()); }
    SUBCASE("while the session is cut off") {
        t.local.cut_off();
        REQUIRE(t.remote.write(writer, 5, pattern(3, 10)).is_ok());
    }
    CHECK(t.kept == 0);
}

TEST_CASE("kept pages: a recall that waits for a writer's turn revives no prefix lease (F10)") {
    for (Nanos delay = 0; delay < 4 * kMillisecond; delay += 500 * kMicrosecond) {
        CAPTURE(delay);
        CachedFile t(0);
        Namer third(t.cluster, 3, ClientOptions{});
        const HandleId overwriter = t.remote.open(t.ino, 1)->handle;
        const HandleId appender = t.local.open(t.ino, 1)->handle;
        t.append_remotely(overwriter);
        REQUIRE(t.local.write(appender, t.kSize + 10, pattern(5, 10)).is_ok());
        const auto opened = begin<Opened>([&](auto done) { third.vfs->open({}, t.ino, 1, done); });
        t.cluster.run_for(delay);
        REQUIRE(t.remote.write(overwriter, 5, pattern(3, 10)).is_ok());
        CHECK(t.kept == 0);
    }
}

TEST_CASE("kept pages: an append takes those that a program may store into") {
    CachedFile t(2);
    t.write_remotely(t.kSize);
    CHECK(t.kept == 0);
}

TEST_CASE("kept pages: a reader and a snapshot have the stores, and leave the pages") {
    CachedFile t(2);
    t.is_dirty = true;
    InodeId file = t.ino;
    SUBCASE("reader") {}
    SUBCASE("snapshot") { file = t.snapshot(); }
    CHECK(*t.remote.read(t.remote.open(file, 0)->handle, 0, kBlockSize) == t.page);
    t.cluster.run_for(kSecond);
    CHECK(t.kept == t.kSize);
}

TEST_CASE("kept pages: snapshots end while a program stores and others read") {
    CachedFile t(2);
    t.keeps_storing = t.is_dirty = true;
    const InodeId snapshots = t.remote.lookup(".snap")->ino;
    Namer third(t.cluster, 3, ClientOptions{});
    for (Nanos delay = 0; delay < 4 * kMillisecond; delay += 100 * kMicrosecond) {
        const auto made = begin<Attr>([&](auto done) {
            t.remote.vfs->mkdir(t.remote.caller, snapshots, std::to_string(delay), 0755, done);
        });
        t.cluster.run_for(delay);
        REQUIRE(third.set_mode(t.ino, 0600).is_ok());
        REQUIRE(t.remote.turn([&] { return made->has_value(); }));
        CHECK(made->value().is_ok());
    }
    CHECK(t.kept == t.kSize);
}

TEST_CASE("kept pages: a small, locked file gives them up, so that they are of one moment (A6)") {
    CachedFile t(2);
    const auto lock = [&](auto done) {
        t.local.vfs->lock({}, t.handle, Lock{.type = LockType::read}, LockWish::wait, done);
    };
    REQUIRE(t.local.wait<Lock>(lock).is_ok());
    REQUIRE(t.remote.set_mode(t.ino, 0600).is_ok());
    CHECK(t.kept == 0);
}

TEST_CASE("kept pages: a writer that follows a yield takes them, also under a new leader") {
    for (const bool leader_changes : {false, true}) {
        CAPTURE(leader_changes);
        CachedFile t(2);
        const HandleId writer = t.remote.open(t.ino, 0)->handle;
        REQUIRE(t.remote.set_mode(t.ino, 0600).is_ok());
        t.is_dirty = true;
        if (leader_changes) t.cluster.change_leader();
        t.write_remotely(kBlockSize);
        CHECK(t.kept == 0);
        CHECK(*t.remote.read(writer, 0, kBlockSize) == t.page);
    }
}

TEST_CASE("kept pages: those of a closed file stay up to the first byte that has changed") {
    CachedFile t(0);
    REQUIRE(t.local.close(t.handle).is_ok());
    t.write_remotely(t.kSize);
    t.kept = kFileSizeLimit;
    const Opened again = *t.local.open(t.ino, 0);
    CHECK(again.keep_cache);
    CHECK(t.kept == t.kSize);
    REQUIRE(t.local.close(again.handle).is_ok());
    t.write_remotely(5);
    CHECK_FALSE(t.local.open(t.ino, 0)->keep_cache);
}

TEST_CASE("kept pages: they go when the session's leases expire") {
    for (const uint32_t flags : {0U, 2U, OpenMode::kExecute}) {
        CAPTURE(flags);
        CachedFile t(flags);
        t.cluster.run_for(flags == 2 ? kSecond : kMinute);  // an idle write lease is returned
        CHECK(t.evictions == 0);
        CHECK(t.kept == t.kSize);
        t.local.cut_off();
        REQUIRE(t.cluster.run_until([&] { return !t.local.vfs->status().lease_valid; }));
        t.cluster.run_for(10 * kMillisecond);
        CHECK((t.evictions > 0) == (flags == 2));
        CHECK(t.kept == (flags == OpenMode::kExecute ? t.kSize : 0));
    }
}

TEST_CASE("kept pages: those of a file with stores are only evicted when the leases expire") {
    CachedFile t(2);
    t.is_dirty = true;
    SUBCASE("a write-back shows them") {}
    SUBCASE("the client cannot ask") { t.can_write_back = false; }
    t.local.cut_off();
    REQUIRE(t.cluster.run_until([&] { return !t.local.vfs->status().lease_valid; }));
    t.cluster.run_for(2 * kSecond);
    CHECK(t.is_dirty == !t.can_write_back);
    CHECK(t.evictions > 1);
    CHECK(t.kept == t.kSize);
}

}  // namespace
}  // namespace lumeofs::client_test

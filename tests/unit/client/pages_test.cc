// SPDX-License-Identifier: Apache-2.0
// The kernel's pages of a file. The test is the kernel: it reads them, and writes them back.
#include <cstdlib>

#include "client/mount.h"
#include "tests/unit/client/fixture.h"

namespace lumeofs::client_test {
namespace {

ClientOptions impatient() {
    ClientOptions options;
    options.interrupt_patience = 10 * kMillisecond;
    return options;
}

struct Mapped {
    Mapped() {
        a.start();
        b.start();
        ino = a.written("f", pattern(1, 1 << 20));
        a.vfs->set_kernel(
            [this](InodeId, const auto& ranges, const Task& done) {
                swept = ranges;
                if (!dirty.empty()) (void)write_back({});
                a.loop.post(done);
            },
            [this](InodeId, const auto& ranges, const Task& done) {
                dropped = ranges;
                end_drop = done;
            });
        handle = a.open(ino)->handle;
    }
    auto fault(uint64_t offset, const Caller& caller = {}) {
        return begin<ReadData>([&](auto done) {
            a.vfs->read_pages(caller, handle, {offset, kBlockSize}, done);
        });
    }
    // A program stores `value` into the first byte of the file.
    void store(uint8_t value) {
        const auto page = fault(0);
        REQUIRE(a.turn([&] { return page->has_value(); }));
        const Buffer& bytes = page->value()->parts.at(0);
        dirty.assign(bytes.data(), bytes.data() + kBlockSize);
        dirty[0] = value;
    }
    std::shared_ptr<std::optional<Result<uint64_t>>> write_back(const Caller& trigger) {
        const Buffer page = Buffer::copy_of(View(std::exchange(dirty, {})));
        return begin<uint64_t>([&](auto done) {
            a.vfs->write(trigger, handle, 0, page, done, Append::no, Sync::none, Way::of_page);
        });
    }
    Bytes elsewhere(uint64_t offset, uint64_t size) {
        return *b.read(b.open(ino, 0)->handle, offset, size);
    }

    Cluster cluster;
    TestClient a{cluster, 1, impatient()}, b{cluster, 2};
    InodeId ino;
    HandleId handle = 0;
    Bytes dirty;  // the first page
    std::vector<DataRange> swept, dropped;
    Task end_drop;
};

// A file that two mounts have open. The writer holds a lock, and has stored into three pages.
struct LockedMapping {
    explicit LockedMapping(uint64_t size = 8 * kBlockSize, const ClientOptions& options = {})
        : before(pattern(1, size)), after(before), dirty{0, 2 * kBlockSize, size - kBlockSize} {
        writer.emplace(cluster, uint64_t{1}, options).start();
        other.start();
        ino = other.written("f", before);
        other_handle = other.open(ino)->handle;
        writer->vfs->set_kernel([this](InodeId, const auto&, const Task& done) { sweep(done); },
                                [](InodeId, const auto&, const Task& done) { done(); });
        handle = writer->open(ino)->handle;
        REQUIRE(finish(lock(LockType::write)) == Errc::ok);
        REQUIRE(finish(begin<ReadData>([&](auto done) {
                    writer->vfs->read_pages({}, handle, {0, size}, done);
                })) == Errc::ok);
        for (const uint64_t offset : dirty) ++after[offset];
    }
    template <typename T>
    Errc finish(const std::shared_ptr<std::optional<Result<T>>>& call) {
        REQUIRE(writer->turn([&] { return call->has_value(); }));
        return call->value().code();
    }
    std::shared_ptr<std::optional<Result<Lock>>> lock(LockType type) {
        return begin<Lock>([&](auto done) {
            writer->vfs->lock({}, handle, {.owner = 1, .type = type}, LockWish::once, done);
        });
    }
    void write_page(uint64_t offset, Way way, const Done<uint64_t>& done) {
        const Buffer page = Buffer::copy_of(View(after).subspan(offset, kBlockSize));
        writer->vfs->write({}, handle, offset, page, done, Append::no, Sync::none, way);
    }
    void send_dirty_page(const Task& done) {
        const uint64_t offset = dirty.extract(dirty.begin()).value();
        write_page(offset, Way::of_page, [done](const auto&) { done(); });
    }
    void sweep(const Task& done) {
        writer->loop.after(5 * kMillisecond, [=, this] {
            if (blocks_sweep) return sweep(done);
            dirty.empty() ? done() : send_dirty_page([=, this] { sweep(done); });
        });
    }
    Bytes stored() { return *other.read(other_handle, 0, before.size()); }
    uint64_t chunk_writes() { return writer->vfs->parts().chunks().last_write_number(); }

    Cluster cluster;
    Bytes before, after;
    std::set<uint64_t> dirty;
    bool blocks_sweep = false;
    std::optional<TestClient> writer;
    TestClient other{cluster, 2};
    InodeId ino;
    HandleId handle = 0, other_handle = 0;
};

}  // namespace

TEST_CASE("an old page that goes back leaves a write that has passed it [62]") {
    Mapped t;
    t.store(7);
    const auto written = begin<uint64_t>([&](auto done) {
        t.a.vfs->write({}, t.handle, 1, Buffer::copy_of(View(Bytes{8, 9})), done);
    });
    t.cluster.run_for(kMillisecond);
    REQUIRE(!written->has_value());
    REQUIRE(t.dropped.size() == 1);
    CHECK(t.dropped[0].offset == 1);
    CHECK(t.dropped[0].length == 2);
    REQUIRE(t.write_back({})->value().is_ok());
    t.end_drop();
    CHECK(*written->value() == 2);
    Bytes expected = {7, 8, 9};
    SUBCASE("and no more than that") {}
    SUBCASE("but later stores count") {
        t.store(7);
        t.dirty[1] = expected[1] = 5;
    }
    CHECK(t.elsewhere(0, 3) == expected);
}

TEST_CASE("an old page that is written back does not fill a new hole") {
    Mapped t;
    t.store(7);
    std::optional<Status> punched;
    t.a.vfs->fallocate(
        {}, t.handle, kFallocatePunchHole | kFallocateKeepSize, 1, 2, [&](const Status& status) {
            punched = status;
        });
    const auto page = t.write_back({});
    REQUIRE(t.a.turn([&] { return page->has_value(); }));
    if (t.end_drop) t.end_drop();
    REQUIRE(t.a.turn([&] { return punched.has_value(); }));
    CHECK(punched->is_ok());
    CHECK(t.elsewhere(0, 3) == Bytes{7, 0, 0});
}

TEST_CASE("a write through the pages drops a page that was evicted and read ahead of it") {
    Mapped t;
    const auto page = t.fault(0, {.pid = 1});
    REQUIRE(t.a.turn([&] { return page->has_value(); }));
    t.a.vfs->write(
        {.pid = 2},
        t.handle,
        1,
        Buffer::copy_of(View(Bytes{8})),
        [](const auto&) {},
        Append::no,
        Sync::none,
        Way::through_pages);
    REQUIRE(t.dropped.size() == 1);
    CHECK(t.dropped[0].offset == 1);
}

TEST_CASE("a write that is lost while it waits for the old pages to go says so") {
    Mapped t;
    t.store(7);
    const auto written = begin<uint64_t>([&](auto done) {
        t.a.vfs->write({}, t.handle, 1, Buffer::copy_of(View(Bytes{8, 9})), done);
    });
    t.cluster.run_for(kMillisecond);
    const Task end_drop = t.end_drop;
    t.dirty.clear();
    t.a.lose_session();
    REQUIRE(t.a.turn([&] { return t.a.vfs->status().sessions_lost > 0; }));
    end_drop();
    CHECK(written->value().code() == Errc::io);
}

TEST_CASE("a write through the pages drops what another thread has read anew since a sweep") {
    Mapped t;
    t.store(7);
    REQUIRE(t.elsewhere(0, 1) == Bytes{7});
    t.store(7);
    const auto write = [&](int32_t pid) {
        const Buffer two_pages = Buffer::copy_of(View(Bytes(kBlockSize, 8)));
        const auto written = begin<uint64_t>([&](auto done) {
            t.a.vfs->write({.pid = pid},
                           t.handle,
                           1,
                           two_pages,
                           done,
                           Append::no,
                           Sync::none,
                           Way::through_pages);
        });
        REQUIRE(t.a.turn([&] { return !t.dropped.empty() || written->has_value(); }));
        return written;
    };
    SUBCASE("its own read was before it") {
        write(0);
        CHECK(t.dropped.empty());
    }
    SUBCASE("the old page goes back") {
        const auto written = write(1);
        REQUIRE(t.dropped.size() == 1);
        CHECK(t.dropped[0].end() == kBlockSize);
        (void)t.write_back({});
        t.cluster.run_for(100 * kMillisecond);  // the drop may wait for the write itself
        CHECK(written->has_value());
        CHECK(t.elsewhere(0, 2) == Bytes{7, 8});
    }
}

TEST_CASE("a page goes back whoever has set that off") {
    Mapped t;
    const HandleId locked = t.a.create("locked")->handle;
    const Lock lock{.owner = 1, .type = LockType::write, .pid = 7};
    REQUIRE(
        t.a.wait<Lock>([&](auto done) { t.a.vfs->lock({}, locked, lock, LockWish::once, done); })
            .is_ok());
    REQUIRE(t.cluster.admin({"DELETE", "/locks", {{"path", "/locked"}}}).is_ok());
    t.store(7);
    CHECK(t.write_back({.pid = 7})->value().is_ok());
    CHECK(t.elsewhere(0, 1) == Bytes{7});
}

TEST_CASE("what was stored before a file became immutable stays") {
    Mapped t;
    t.store(7);
    SetAttrs immutable;
    immutable.flags = InodeFlags::kImmutable;
    REQUIRE(t.a.wait<Attr>([&](auto done) { t.a.vfs->setattr({}, t.ino, 0, immutable, done); })
                .is_ok());
    CHECK(t.elsewhere(0, 1) == Bytes{7});
}

TEST_CASE("a store into a mapping does not undo a later utimes") {
    Mapped t;
    t.store(7);
    SetAttrs times;
    times.mtime = FileTime::of(1'000 * kSecond);
    REQUIRE(
        t.a.wait<Attr>([&](auto done) { t.a.vfs->setattr({}, t.ino, 0, times, done); }).is_ok());
    CHECK(t.elsewhere(0, 1) == Bytes{7});
    CHECK(t.b.getattr(t.ino)->mtime == times.mtime);
}

TEST_CASE("a read that waits for its chunkds keeps no other mount waiting") {
    constexpr uint64_t kFar = 900 * 1024;
    Mapped t;
    for (size_t i = 0; i < Cluster::kChunkds; ++i)
        t.cluster.traffic.mute.insert(Cluster::chunkd_id(i));
    const auto page = t.fault(kFar);
    const auto opened = begin<Opened>([&](auto done) { t.b.vfs->open({}, t.ino, 2, done); });
    t.cluster.run_for(2 * kSecond);
    REQUIRE(opened->has_value());
    REQUIRE(!page->has_value());
    REQUIRE(t.swept.size() == 2);  // all but its page, which is locked
    CHECK(t.swept[0].end() == kFar);
    t.cluster.traffic.mute.clear();
    REQUIRE(t.a.turn([&] { return page->has_value(); }));
    CHECK(page->value()->parts.at(0).data()[0] == pattern(1, 1 << 20)[kFar]);
}

TEST_CASE("the pages of a read that was given up are swept") {
    Mapped t;
    for (size_t i = 0; i < Cluster::kChunkds; ++i)
        t.cluster.traffic.mute.insert(Cluster::chunkd_id(i));
    const Caller dying{.op = t.a.vfs->new_op()};
    const auto page = t.fault(kBlockSize, dying);
    t.a.vfs->interrupt(dying.op);
    REQUIRE(t.a.turn([&] { return page->has_value(); }));
    REQUIRE(t.b.open(t.ino).is_ok());
    CHECK(t.swept.size() == 1);
}

TEST_CASE("a page batch is one chunk write, even beyond the write-back limit") {
    ClientOptions options;
    options.dirty_limit = kBlockSize;
    for (const uint64_t size : {uint64_t{8} * kBlockSize, kMaxIoBytes, kMaxIoBytes + kBlockSize}) {
        LockedMapping t(size, options);
        CHECK(t.finish(t.lock(LockType::none)) == Errc::ok);
        CHECK(t.chunk_writes() == (size <= kMaxIoBytes ? 1 : 3));
        CHECK(t.stored() == t.after);
    }
}

TEST_CASE("a page batch is whole or absent after a crash at any time") {
    bool is_unlocked = false;
    for (Nanos delay = 0; !is_unlocked; delay += 2 * kMillisecond) {
        CAPTURE(delay);
        REQUIRE(delay < kSecond);
        LockedMapping t;
        t.send_dirty_page([] {});
        t.writer->vfs->parts().flush_all([] {});
        const auto unlocked = t.lock(LockType::none);
        t.cluster.run_for(delay);
        is_unlocked = unlocked->has_value();
        t.writer.reset();
        const Bytes stored = t.stored();
        CHECK((stored == t.after || (stored == t.before && !is_unlocked)));
    }
}

TEST_CASE("a page batch that the kernel starts collects the remaining pages") {
    LockedMapping t;
    t.send_dirty_page([] {});
    t.cluster.run_for(6 * kSecond);
    CHECK(t.chunk_writes() == 1);
    t.writer.reset();
    CHECK(t.stored() == t.after);
}

TEST_CASE("a page batch does not hold up a call that blocks its sweep") {
    LockedMapping t;
    t.send_dirty_page([] {});
    t.blocks_sweep = true;
    const auto unlocked = t.lock(LockType::none);
    SUBCASE("a write through the pages") {
        CHECK(t.finish(begin<uint64_t>([&](auto done) {
            t.write_page(kBlockSize, Way::through_pages, done);
        })) == Errc::ok);
    }
    SUBCASE("a truncation") { CHECK(t.writer->truncate(t.ino, t.before.size() + 1).is_ok()); }
    t.blocks_sweep = false;
    CHECK(t.finish(unlocked) == Errc::ok);
    CHECK(t.stored() == t.after);
}

TEST_CASE("a page batch that loses a page fails the file's handles") {
    ClientOptions options;
    options.soft = true;
    options.timeo = kSecond;
    LockedMapping t(8 * kBlockSize, options);
    t.writer->cut_off();
    t.cluster.run_for(6 * kSecond);
    t.send_dirty_page([] {});
    t.cluster.run_for(2 * kSecond);
    t.writer->join_again();
    t.cluster.run_for(10 * kSecond);
    CHECK(t.writer->read(t.handle, 0, 1).code() == Errc::io);
    CHECK(t.stored() == t.before);
}

TEST_CASE("a page batch that a full cluster refuses fails the file's handles") {
    LockedMapping t;
    REQUIRE(t.writer->truncate(t.ino, 0).is_ok());
    REQUIRE(t.writer->truncate(t.ino, t.before.size()).is_ok());
    t.cluster.fill_chunkds();
    t.cluster.run_for(3 * kSecond);
    t.finish(t.lock(LockType::none));
    CHECK(t.writer->read(t.handle, 0, 1).code() == Errc::io);
}

}  // namespace lumeofs::client_test

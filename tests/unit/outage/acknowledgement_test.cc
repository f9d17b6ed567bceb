// SPDX-License-Identifier: Apache-2.0
// When a call may return before its commit, and what remains if the client then crashes.
#include "tests/unit/outage/fixture.h"

namespace lumeofs::client_test {
namespace {

TEST_CASE_FIXTURE(Outage, "in an existing directory, each call returns when it is committed (A1)") {
    const InodeId jobs = other.mkdir(kRootInode, "jobs", 0777)->ino;
    other.lose_session();  // it caches nothing
    for (int i = 0; i < 10; ++i) {
        const std::string name = "job" + std::to_string(i);
        const InodeId job = *away.file(jobs, name, 9'000);
        REQUIRE(away.logged() == 0);
        CHECK(cluster.committed(job).size == 9'000);
        REQUIRE(away.rename(jobs, name, jobs, "claimed").is_ok());
        REQUIRE(away.set_mode(job, 0600).is_ok());
        REQUIRE(away.unlink(jobs, "claimed").is_ok());
        CHECK(away.logged() == 0);
    }
}

TEST_CASE_FIXTURE(Outage, "a directory is private until another mount asks about it (N13)") {
    const InodeId jobs = away.mkdir(kRootInode, "jobs", 0777)->ino;
    CHECK(away.logged() == 0);
    const auto create_in_memory = [&] {
        const InodeId file = *away.file(jobs, "first", 100);
        REQUIRE(away.logged() > 0);
        return file;
    };
    SUBCASE("by a mkdir before its first use") {
        REQUIRE(other.mkdir(kRootInode, "jobs").code() == Errc::exist);
    }
    SUBCASE("by a listing") {
        create_in_memory();
        CHECK(other.list(jobs).size() == 1);
    }
    SUBCASE("by the handle of an entry") {
        const InodeId file = create_in_memory();
        REQUIRE(away.sync_all().is_ok());
        REQUIRE(other.getattr(file).is_ok());
    }
    for (int i = 0; i < 20; ++i) {
        REQUIRE(away.mkdir(jobs, std::to_string(i)).is_ok());
        REQUIRE(away.logged() == 0);
        cluster.run_for(kSecond / 2);
    }
    REQUIRE(away.file(away.mkdir(jobs, "later")->ino, "f").is_ok());
    CHECK(away.logged() > 0);

    away.cut_off();
    const auto claim =
        begin<Attr>([&](auto done) { away.vfs->mkdir({}, jobs, "mutex", 0755, done); });
    REQUIRE(other.mkdir(jobs, "mutex").is_ok());
    away.join_again();
    REQUIRE(away.turn([&] { return claim->has_value(); }));
    CHECK(claim->value_or(Attr()).code() == Errc::exist);
}

TEST_CASE_FIXTURE(Outage,
                  "a private directory's own attributes and what moves in are not private") {
    const InodeId fresh = away.mkdir(kRootInode, "fresh")->ino;
    REQUIRE(away.file(kRootInode, "old", 10).is_ok());
    SUBCASE("before its lease") {}
    SUBCASE("under its lease") { REQUIRE(away.file(fresh, "early").is_ok()); }
    REQUIRE(away.rename(kRootInode, "old", fresh, "old").is_ok());
    REQUIRE(away.file(fresh, "new").is_ok());
    REQUIRE(away.logged() > 0);
    REQUIRE(away.unlink(fresh, "old").is_ok());
    CHECK(away.logged() == 0);
    REQUIRE(away.set_mode(fresh, 0700).is_ok());
    CHECK(cluster.committed(fresh).mode == (S_IFDIR | 0700));
}

TEST_CASE_FIXTURE(Outage, "a tree stays private while a job works in one of its branches") {
    const InodeId branch = away.mkdir(dir, "branch")->ino, later = away.mkdir(dir, "later")->ino;
    for (int i = 0; i < 10; ++i) {
        REQUIRE(away.file(branch, std::to_string(i)).is_ok());
        cluster.run_for(kSecond);
    }
    REQUIRE(away.file(dir, "empty").is_ok());
    CHECK(away.logged() == 1);  // an empty file needs no commit of its own
    REQUIRE(away.file(later, "empty").is_ok());
    CHECK(away.logged() == 2);
}

TEST_CASE_FIXTURE(Outage, "the close of an existing file survives a crash") {
    const InodeId file = *away.file(dir, "f", 9'000);
    REQUIRE(away.sync_all().is_ok());
    Bytes expected;
    uint32_t how = OpenMode::kTruncate;
    SUBCASE("rewritten") {}
    SUBCASE("appended") { how = OpenMode::kAppend, expected = data_of_size(9'000); }
    for (uint64_t size = 5'000; size < 5'004; ++size) {
        const Bytes data = data_of_size(size);
        const HandleId handle = away.open(file, 1 | how)->handle;
        REQUIRE(away.write(handle, 0, data).is_ok());
        REQUIRE(away.close(handle).is_ok());
        if (how == OpenMode::kTruncate) expected.clear();
        expected.insert(expected.end(), data.begin(), data.end());
    }
    crash();
    CHECK(holds("d/f", expected));
}

TEST_CASE_FIXTURE(Outage, "with sole_writer, only appends to an existing file are closed early") {
    Namer sole(cluster, 3, deferring(true));
    const InodeId file = *other.file(kRootInode, "log", 100);
    const auto committed_after = [&](uint32_t how) {
        const HandleId handle = sole.open(file, 1 | how)->handle;
        REQUIRE(sole.write(handle, 0, data_of_size(10)).is_ok());
        REQUIRE(sole.close(handle).is_ok());
        return cluster.committed(file).size;
    };
    CHECK(committed_after(OpenMode::kAppend) == 100);
    CHECK(other.getattr(file)->size == 110);
    CHECK(committed_after(OpenMode::kAppend | OpenMode::kTruncate) == 10);
}

TEST_CASE_FIXTURE(Outage, "a new file whose data was lost after its close cannot be opened (A2)") {
    const Opened file = *away.create_in(dir, "model");
    REQUIRE(away.sync(dir).is_ok());
    away.cut_off();
    REQUIRE(away.write(file.handle, 0, data_of_size(kLarge)).is_ok());
    REQUIRE(away.close(file.handle).is_ok());
    SUBCASE("under the same leader") {}
    SUBCASE("under a new leader") { restart_leader(); }
    crash();
    for (int i = 0; i < 2; ++i) CHECK(other.open(file.attr.ino, 0).code() == Errc::io);
    const auto append = [&](auto done) {
        other.vfs->create({}, dir, "model", 0644, 1 | OpenMode::kAppend, done);
    };
    CHECK(other.wait<Opened>(append).code() == Errc::io);
    REQUIRE(other.mkdir(stat(".snap")->ino, "s").is_ok());
    overwrite("d/model", 50);
    CHECK(holds("d/model", data_of_size(50)));
    CHECK(other.open(stat(".snap/s/d/model")->ino, 0).code() == Errc::io);
}

TEST_CASE_FIXTURE(Outage,
                  "a new file that is synced or stays open remains readable after a crash") {
    const Opened file = *away.create_in(dir, "f");
    Bytes expected;
    SUBCASE("synced") {
        expected = data_of_size(9'000);
        REQUIRE(away.write(file.handle, 0, expected).is_ok());
        away.vfs->fsync({}, file.handle, false, [](const Status&) {});
        REQUIRE(away.write(file.handle, 9'000, {1}).is_ok());
        REQUIRE(away.sync(dir).is_ok());
        REQUIRE(away.turn([&] { return cluster.committed(file.attr.ino).size > 0; }));
    }
    SUBCASE("open") {
        REQUIRE(away.sync(dir).is_ok());
        CHECK(other.getattr(file.attr.ino)->flags == 0);  // the mark shows only after a loss
        cluster.run_for(kSecond);
    }
    crash();
    CHECK(holds("d/f", expected));
}

TEST_CASE_FIXTURE(Outage, "nothing returns from memory once closed data is a second old (A3)") {
    hide_chunkds();
    REQUIRE(away.file(dir, "first", 9'000).is_ok());
    cluster.run_for(kSecond + kMillisecond);
    const Opened second = *away.create_in(dir, "second");
    CHECK(away.logged() == 0);
    REQUIRE(away.write(second.handle, 0, data_of_size(9'000)).is_ok());
    std::optional<Errc> closed;
    away.vfs->flush({}, second.handle, [&](const Status& status) { closed = status.code(); });
    cluster.run_for(10 * kSecond);
    CHECK_FALSE(closed);
    hide_chunkds(false);
    CHECK(away.turn([&] { return closed == Errc::ok; }));
}

TEST_CASE_FIXTURE(Outage, "a removal waits for the data that was closed before it (A4)") {
    const InodeId inside = *away.file(dir, "original", 100),
                  outside = *away.file(kRootInode, "original", 100);
    hide_chunkds();
    const InodeId copy = *away.file(dir, "copy", 9'000);
    std::optional<Errc> outcome;
    const auto done = [&](const auto& result) { outcome = result.code(); };
    SetAttrs empty;
    empty.size = 0;
    SUBCASE("in a private directory") { away.vfs->unlink({}, dir, "original", done); }
    SUBCASE("elsewhere") { away.vfs->unlink({}, kRootInode, "original", done); }
    SUBCASE("a truncation") { away.vfs->setattr({}, outside, 0, empty, done); }
    SUBCASE("the rename of the tree") {
        away.vfs->rename({}, kRootInode, "d", kRootInode, "final", 0, done);
    }
    cluster.run_for(3 * kSecond);
    REQUIRE_FALSE(outcome);
    CHECK(cluster.committed(inside).nlink == 1);
    CHECK(cluster.committed(outside).size == 100);
    hide_chunkds(false);
    REQUIRE(away.turn([&] { return outcome == Errc::ok; }));
    CHECK(cluster.committed(copy).size == 9'000);
}

TEST_CASE_FIXTURE(Outage, "a removal fails if the data that it waits for cannot be written (A4)") {
    const InodeId original = *away.file(kRootInode, "original", 100);
    cluster.fill_chunkds();
    REQUIRE(away.file(dir, "copy", 20 << 20).is_ok());
    SUBCASE("unlink") { CHECK(away.unlink(kRootInode, "original").code() == Errc::io); }
    SUBCASE("truncate") { CHECK(away.truncate(original, 0).code() == Errc::io); }
    CHECK(holds("original", data_of_size(100)));
    CHECK(away.unlink(kRootInode, "original").is_ok());  // space can still be freed
}

TEST_CASE_FIXTURE(Outage,
                  "a replay stops at a conflicting chmod, before the file that it protects") {
    const InodeId sub = away.mkdir(dir, "sub")->ino;
    REQUIRE(away.sync_all().is_ok());
    partition();
    REQUIRE(away.file(sub, "before", 10).is_ok());
    REQUIRE(away.set_mode(sub, 0700).is_ok());
    REQUIRE(away.file(sub, "secret", 20).is_ok());
    REQUIRE(other.set_mode(sub, 0775).is_ok());
    reconnect();
    CHECK(holds("d/sub/before", data_of_size(10)));
    CHECK(stat("d/sub/secret").code() == Errc::noent);
    CHECK(holds("lost+found-1000/d/sub/secret", data_of_size(20)));
}

}  // namespace
}  // namespace lumeofs::client_test

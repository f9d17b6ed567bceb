// SPDX-License-Identifier: Apache-2.0
// A fence ends with a report (L3) or with its files (L6), so a correct program recovers by itself.
#include "tests/unit/handover/loss_fixture.h"

namespace lumeofs::client_test {
namespace {

// One round of a service: empty `new`, write it, close it and rename it.
Errc save(Losing& t, const std::string& name = "data", InodeId dir = kRootInode) {
    constexpr uint32_t kFlags = kWriteOnly | OpenMode::kTruncate;
    const Result<Attr> old = t.mount->find(t.parent, "new");  // as the kernel does
    const Result<Opened> opened =
        old ? t.mount->open(old->ino, kFlags) : t.create(t.parent, "new", kFlags);
    if (!opened) return opened.code();
    const Opened& file = *opened;
    const Errc written = t.mount->write(file.handle, 0, pattern(2, kPiece)).code();
    const Errc closed = t.close(file.handle);
    if (written != Errc::ok || closed != Errc::ok) return written != Errc::ok ? written : closed;
    return t.mount->rename(t.parent, "new", dir, name).code();
}

// The author has closed `new` after it lost an append, which marks nothing.
void lose_append(Losing& t, Cause cause) {
    t.as(kAuthor);
    const HandleId log = t.create_new(kRootInode, kWriteOnly | OpenMode::kAppend);
    t.append(log);
    REQUIRE(t.mount->sync_all().is_ok());
    t.lose(cause, t.file, [&] { t.append(log); });
    t.close(log);
    t.settle();
}

TEST_CASE("a service that repeats its save succeeds once the fault is over (L6)") {
    for (const Cause cause : kCauses) {
        CAPTURE(cause);
        Losing t;
        CHECK(t.close(t.lose_open_file(cause, kWriteOnly)) == error_of(cause));
        REQUIRE(t.status().fences.size() == 1);
        CHECK(save(t) == Errc::ok);
        CHECK(t.elsewhere(t.file) == pattern(2, kPiece));
        t.settle();
        t.restart();
        CHECK(t.refused(kAuthor) == kNoCall);
    }
}

TEST_CASE("a service that repeats its save succeeds once a full cluster has room (L6)") {
    Losing t;
    const HandleId handle = t.create_new(kRootInode, kWriteOnly);
    REQUIRE(t.mount->write(handle, 0, pattern(1, 900'000)).is_ok());
    t.cluster.fill_chunkds();
    t.cluster.run_for(3 * kSecond);
    REQUIRE(t.close(handle) == Errc::nospc);
    CHECK(t.refused(kAuthor) == kNewNames);
    CHECK(save(t) == Errc::nospc);
    CHECK(t.other.lookup("data")->ino == t.data);
    t.cluster.empty_disks();
    t.cluster.run_for(10 * kSecond);
    CHECK(save(t) == Errc::ok);
    CHECK(t.refused(kAuthor) == kNoCall);
}

TEST_CASE("a service replaces the output that it had renamed before a lack of space (L6)") {
    for (const bool was_synced : {false, true}) {
        CAPTURE(was_synced);
        Losing t;
        t.as(kAuthor);
        const HandleId handle = t.create_new(t.dir, kWriteOnly);
        REQUIRE(t.mount->write(handle, 0, kOneByte).is_ok());
        REQUIRE(t.mount->rename(t.dir, "new", t.dir, "state").is_ok());
        REQUIRE((was_synced ? t.mount->fsync(handle) : t.mount->sync(t.dir)).is_ok());
        t.append(handle);
        client::Mount& parts = t.mount->vfs->parts();
        parts.losses().lose_data(*parts.handle(handle)->inode, Errc::nospc);
        REQUIRE(t.close(handle) == Errc::nospc);
        t.settle();
        CHECK(save(t) == Errc::io);
        CHECK(t.mount->rename(t.dir, "new", t.dir, "unused").code() == Errc::io);
        CHECK(t.mount->rename(t.dir, "new", t.dir, "state").is_ok() == !was_synced);
        CHECK(t.refused(kAuthor) == (was_synced ? kNewNames : kNoCall));
    }
}

// The rename is committed, and the data before it is not.
void lose_renamed_file(
    Losing& t, Cause cause, const Task& also = [] {}) {
    t.as(kAuthor);
    const HandleId handle = t.create_new(t.dir, kWriteOnly);
    t.block_chunkds();
    t.append(handle);
    REQUIRE(t.close(handle) == Errc::ok);
    REQUIRE(t.mount->rename(t.dir, "new", t.dir, "state").is_ok());
    REQUIRE(t.mount->sync(t.dir).is_ok());
    t.lose(cause, t.file, also);
    t.isolate(false);
    t.settle();
    REQUIRE(t.refused(kAuthor) == kEveryCall);
}

TEST_CASE("a service saves the file again that it had renamed before its loss (L6)") {
    for (const Cause cause : {Cause::ended_session, Cause::restart, Cause::conflict}) {
        CAPTURE(cause);
        Losing t;
        lose_renamed_file(t, cause);
        if (cause == Cause::conflict) t.replace_client();
        Namer& author = t.as(kAuthor);
        CHECK(author.file(t.dir, "done", 0).code() == Errc::io);
        CHECK(author.file(kRootInode, "new", 0).code() == Errc::io);
        CHECK(author.mkdir(t.dir, "new").code() == Errc::io);
        CHECK(save(t) == Errc::io);  // over `data`
        CHECK(author.unlink(t.dir, "new").is_ok());
        CHECK(save(t, "other", t.dir) == Errc::io);
        CHECK(t.refused(kAuthor) == kEveryCall);
        CHECK(save(t, "state", t.dir) == Errc::ok);  // it empties what the last attempt has left
        CHECK(t.elsewhere(t.other.find(t.dir, "state")->ino) == pattern(2, kPiece));
        CHECK(t.refused(kAuthor) == kNoCall);
    }
}

TEST_CASE("the former name of a lost file counts only for its own author (L6)") {
    Losing t;
    lose_renamed_file(t, Cause::ended_session);
    t.as({kOtherService, kAuthor.uid});
    client::Losses& losses = t.mount->vfs->parts().losses();
    const client::Location name{t.parent, "new"};
    CHECK(!losses.renamed_from(t.mount->caller, name));
    CHECK(losses.renamed_from(t.as(kAuthor).caller, name) == t.file);
}

TEST_CASE("an author that has lost more cannot use the former name of a lost file (L6)") {
    Losing t;
    t.as(kAuthor);
    const HandleId own = t.create(kRootInode, "log", kWriteOnly).handle;
    lose_renamed_file(t, Cause::ended_session, [&] { t.append(own); });
    CHECK(t.as(kAuthor).file(t.dir, "new", 0).code() == Errc::io);
    t.close(own);
    REQUIRE(t.mount->unlink(kRootInode, "log").is_ok());
    CHECK(save(t, "state", t.dir) == Errc::ok);
}

TEST_CASE("a fence ends when its file is removed, emptied or touched, and not otherwise (L6)") {
    for (const bool appends : {false, true}) {
        for (const std::string end : {"remove", "empty", "touch", "remove elsewhere"}) {
            CAPTURE(appends);
            CAPTURE(end);
            Losing t;
            if (appends) lose_append(t, Cause::ended_session);
            if (!appends) t.close(t.lose_open_file(Cause::ended_session, kWriteOnly));
            t.settle();
            Namer& author = t.as(kAuthor);
            CHECK(author.open(t.file, 0).code() == Errc::io);  // or `gzip` would end the fence
            REQUIRE(t.touch(author, FileTime::of(kDay)) == Errc::ok);
            REQUIRE(author.truncate(t.file, 5).is_ok());
            t.rewrite(author, OpenMode::kAppend);
            CHECK(t.refused(kAuthor) == kEveryCall);
            if (end == "remove") CHECK(author.unlink(kRootInode, "new").is_ok());
            if (end == "empty") CHECK(author.truncate(t.file, 0).is_ok());
            if (end == "touch") CHECK(t.touch(author) == Errc::ok);
            if (end == "remove elsewhere") {
                REQUIRE(t.other.unlink(kRootInode, "new").is_ok());
                CHECK(t.cluster.eventually([&] { return t.status().fences.empty(); }));
            }
            CHECK(t.refused(kAuthor) == kNoCall);
        }
    }
}

TEST_CASE("a fence stays until the last of its files is gone, and after lost names (L6)") {
    Losing t;
    const auto lose_and_remove = [&](const Task& also) {
        t.lose_closed_file(Cause::ended_session, also);
        t.settle();
        REQUIRE(t.as(kAuthor).unlink(t.parent, "new").is_ok());
        CHECK(t.refused(kAuthor) == kEveryCall);
    };
    SUBCASE("of two files") {
        const HandleId second = t.create(kRootInode, "second", kWriteOnly).handle;
        t.append(second);
        lose_and_remove([&] { t.append(second); });
        REQUIRE(t.mount->unlink(kRootInode, "second").is_ok());
        CHECK(t.refused(kAuthor) == kNoCall);
    }
    SUBCASE("of two names") {
        t.lose_closed_file(Cause::ended_session);
        t.settle();
        REQUIRE(t.touch(t.other) == Errc::ok);
        REQUIRE(t.other.link(t.file, kRootInode, "second").is_ok());
        REQUIRE(t.as(kAuthor).unlink(t.parent, "new").is_ok());
        CHECK(t.refused(kAuthor) == kEveryCall);
    }
    SUBCASE("of a file and a directory operation") {
        lose_and_remove([&] { REQUIRE(t.mount->mkdir(t.dir, "sub").is_ok()); });
    }
}

TEST_CASE("a file whose creation by another user was lost does not count as removed (L6)") {
    Losing t;
    t.lose(Cause::ended_session, t.dir, [&] {
        t.as(kColleague);
        t.create_new(t.dir, kWriteOnly);
        t.append(t.as(kAuthor).open(t.file, kWriteOnly | OpenMode::kAppend)->handle);
    });
    t.settle();
    CHECK(t.refused(kAuthor) == kEveryCall);
}

TEST_CASE("the loss of a file that was removed while it was open fences nobody (L6)") {
    Losing t;
    t.append(t.create_new(t.dir, kWriteOnly));
    REQUIRE(t.mount->unlink(t.dir, "new").is_ok());
    REQUIRE(t.mount->sync(t.dir).is_ok());
    t.isolate();
    t.restart();
    CHECK(t.status().fences.empty());
}

// --- reports

TEST_CASE("the error that ends a fence fails the next write too, and the fence stays away (L3)") {
    Losing t;
    const HandleId handle = t.lose_open_file(Cause::write_back, kWriteOnly);
    t.settle();
    CHECK(t.mount->write(handle, 2 * kPiece, kOneByte).code() == Errc::fbig);
    CHECK(t.refused(kAuthor) == kNoCall);
    SUBCASE("in the same client") {}
    SUBCASE("after an upgrade") { t.replace_client(); }
    SUBCASE("after a crash") { t.restart(); }
    CHECK(t.mount->write(handle, 2 * kPiece, kOneByte).code() == Errc::fbig);
    t.append(handle, 2 * kPiece);
    CHECK(t.close(handle) == Errc::fbig);
    CHECK(t.refused(kAuthor) == kNoCall);
}

TEST_CASE("a database gets the error of a loss from one write, so that its rollback works (L3)") {
    Losing t;
    const HandleId handle = t.lose_open_file(Cause::write_back, kReadWrite);
    CHECK(t.mount->write(handle, 0, kOneByte).code() == Errc::fbig);
    t.append(handle);
}

TEST_CASE("a write that reports the first failed piece of a file reports the later ones too (L3)") {
    Losing t;
    const HandleId handle = t.create_new(kRootInode, kWriteOnly);
    const auto fail_piece = [&] {
        client::Mount& parts = t.mount->vfs->parts();
        parts.losses().lose_data(*parts.handle(handle)->inode, Errc::nospc);
    };
    t.append(handle);
    t.isolate();
    fail_piece();
    CHECK(t.mount->write(handle, 0, kOneByte).code() == Errc::nospc);
    bool has_written_more = false;
    SUBCASE("if they fail") { fail_piece(); }
    SUBCASE("if the client crashes") { t.restart(); }
    SUBCASE("but not data that is written afterwards") {
        CHECK(t.mount->write(handle, 0, kOneByte).code() == Errc::nospc);
        t.append(handle, kPiece);
        has_written_more = true;
        t.restart();
    }
    CHECK(t.status().fences.size() == (has_written_more ? 1 : 0));
}

TEST_CASE("a write that was waiting when its session ended reports the loss (L3)") {
    Losing t;
    const HandleId handle = t.create_new(kRootInode, kWriteOnly);
    t.append(handle);
    t.isolate();
    t.cluster.run_for(2 * kClientLease);
    const auto written = begin<uint64_t>([&](const Done<uint64_t>& done) {
        t.mount->vfs->write(t.mount->caller, handle, kPiece, Buffer::copy_of(kOneByte), done);
    });
    t.mount->lose_session();
    t.isolate(false);
    REQUIRE(t.mount->turn([&] { return written->has_value(); }));
    CHECK((*written)->code() == Errc::io);
    t.close(handle);
    t.settle();
    CHECK(t.refused(kAuthor) == kNoCall);
    t.check_marked(t.other);
}

TEST_CASE("a fence that rested in release 0.4.0 becomes the error of the next write (L3)") {
    Losing t;
    const HandleId handle = t.lose_open_file(Cause::write_back, kWriteOnly);
    t.settle();
    t.replace_client([](wire::SavedClientT& state) {
        for (const auto& record : state.losses->records) {
            if (record->kind == static_cast<uint8_t>(client::LossKind::fence))
                record->flags |= client::LossEntry::kReported;
        }
    });
    CHECK(t.refused(kAuthor) == kNoCall);
    CHECK(t.mount->write(handle, 0, kOneByte).code() == Errc::fbig);
}

}  // namespace
}  // namespace lumeofs::client_test

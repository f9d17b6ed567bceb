// SPDX-License-Identifier: Apache-2.0
// Programs that go on after a restart of the client, and what they can rely on.
#include "tests/unit/handover/loss_fixture.h"

namespace lumeofs::client_test {
namespace {

// --- programs that survive a restart

TEST_CASE("a change that waits at the leader is not begun while its client is gone (U8)") {
    Losing t;
    t.append(t.create_new(kRootInode, kWriteOnly));
    t.restart();  // the removal waits for the old session's lease
    t.cluster.run_for(3 * kSecond);
    std::optional<Errc> removal;
    t.mount->vfs->unlink(
        t.mount->caller, kRootInode, "new", [&](const Status& status) { removal = status.code(); });
    t.cluster.run_for(100 * kMillisecond);
    REQUIRE(!removal);
    SUBCASE("a restarted client's program has seen the file again") {
        t.restart();
        REQUIRE(t.mount->find(kRootInode, "new").is_ok());
        t.cluster.run_for(kMinute);
        CHECK(t.other.find(kRootInode, "new").is_ok());
    }
    SUBCASE("a client that returns asks again") {
        for (const auto& server : t.cluster.servers().processes())
            t.cluster.network.reset_links(t.mount->id, server->id);
        t.cluster.run_for(kMillisecond);
        t.isolate();
        t.cluster.run_for(3 * kSecond);
        t.isolate(false);
        REQUIRE(t.mount->turn([&] { return removal.has_value(); }));
        CHECK(removal == Errc::ok);
        CHECK(t.other.find(kRootInode, "new").code() == Errc::noent);
    }
}

TEST_CASE("a restart is invisible as soon as the last change is committed") {
    Losing t;
    const auto committed = [&t](uint64_t size) {
        REQUIRE(t.mount->turn([&] {
            const ClientStatus now = t.status();
            return now.changes_logged + now.dirty_bytes == 0 &&
                   t.cluster.committed(t.file).size == size;
        }));
        t.cluster.run_for(5 * kMillisecond);  // for the answer
    };
    const HandleId handle = t.create_new(t.dir, kWriteOnly | OpenMode::kExclusive);
    bool goes_on = true;
    SUBCASE("by an fsync") {
        t.append(handle);
        REQUIRE(t.mount->fsync(handle).is_ok());
    }
    SUBCASE("by write-behind") {
        t.append(handle);
        committed(kPiece);
    }
    SUBCASE("after an early close") {
        goes_on = false;
        uint64_t size = 0;
        SUBCASE("of an empty file") {}
        SUBCASE("of a small file") { size = 100; }
        SUBCASE("of a file with chunks") { size = kPiece; }
        REQUIRE(t.mount->write(handle, 0, pattern(1, size)).is_ok());
        REQUIRE(t.close(handle) == Errc::ok);
        REQUIRE(t.mount->set_mode(t.file, 0600).is_ok());
        REQUIRE(t.mount->mkdir(t.dir, "sub").is_ok());
        REQUIRE(t.mount->logged() > 0);
        committed(size);
    }
    SUBCASE("by a close in an existing directory") {
        REQUIRE(t.mount->fsync(handle).is_ok());
        REQUIRE(t.mount->file(kRootInode, "closed", kPiece).is_ok());
    }
    SUBCASE("and only a removed file is not") {
        REQUIRE(t.mount->fsync(handle).is_ok());
        REQUIRE(t.mount->file(t.dir, "scratch", kPiece).is_ok());
        REQUIRE(t.mount->unlink(t.dir, "scratch").is_ok());
        REQUIRE(t.mount->turn([&] { return t.mount->logged() == 0; }));
    }
    t.isolate();
    t.restart();
    CHECK(t.refused(kAuthor) == kNoCall);
    CHECK(t.mount->sync(t.dir).is_ok());
    CHECK(t.mount->sync_all().is_ok());
    if (goes_on) {
        t.append(handle, kPiece);
        CHECK(t.close(handle) == Errc::ok);
    }
    CHECK(t.mount->close(t.mount->open(t.file)->handle).is_ok());
    CHECK(t.mount->rename(t.dir, "new", kRootInode, goes_on ? "data" : "final").is_ok());
    CHECK(t.status().late_errors == 0);
    CHECK(t.unmount() == Errc::ok);
}

TEST_CASE("a database recovers by itself from a crash with an open journal in a new directory") {
    Losing t;
    const Opened database = t.create(t.dir, "db", kReadWrite);
    t.append(database.handle);
    REQUIRE(t.mount->fsync(database.handle).is_ok());
    bool has_name = true;
    SUBCASE("whose creation is committed") {}
    SUBCASE("whose creation is lost") { has_name = false, t.isolate(); }
    const HandleId journal = t.create_new(t.dir, kReadWrite);
    if (has_name) REQUIRE(t.mount->turn([&] { return t.mount->logged() == 0; }));
    t.isolate();
    t.append(journal);
    t.restart();
    CHECK(t.as(kAuthor).fsync(journal).code() == Errc::io);
    t.close(journal);
    if (has_name) {
        CHECK(t.mount->close(t.mount->open(t.file)->handle).is_ok());
        t.settle();
        CHECK(t.elsewhere(t.file).empty());
        CHECK(t.mount->unlink(t.dir, "new").is_ok());
    }
    const HandleId next = t.create_new(t.dir, kReadWrite);
    t.append(next);
    CHECK(t.mount->fsync(next).is_ok());
    t.append(database.handle);
    CHECK(t.mount->fsync(database.handle).is_ok());
    CHECK(t.close(next) == Errc::ok);
    CHECK(t.mount->unlink(t.dir, "new").is_ok());
    CHECK(t.refused(kAuthor) == kNoCall);
}

TEST_CASE("a recovery copy that a second loss has left incomplete is written again") {
    Losing t({.sole_writer = true});  // which creates the copy from memory
    t.lose_closed_file(Cause::ended_session);
    t.block_chunkds();
    t.cluster.run_for(2 * kSecond);
    REQUIRE(t.status().recovery_pending == 1);
    t.isolate();
    t.mount->lose_session();
    t.isolate(false);
    t.settle();
    const InodeId top = t.other.lookup("lost+found-1000")->ino;
    const InodeId copy = t.other.find(t.other.find(top, "dir")->ino, "new")->ino;
    CHECK(t.elsewhere(copy) == pattern(1, kPiece));
}

TEST_CASE("a database writes to a log segment that lost data, and recycles it") {
    Losing t;
    CHECK(t.close(t.lose_open_file(Cause::restart, kReadWrite)) == Errc::io);
    SUBCASE("at once") {}
    SUBCASE("when the cluster has the mark") { t.settle(); }
    const HandleId segment = t.mount->open(t.file)->handle;
    t.append(segment, kPiece);
    CHECK(t.mount->fsync(segment).code() == Errc::io);  // the earlier blocks are still lost
    CHECK(t.mount->fsync(segment).is_ok());
    CHECK(t.mount->close(segment).is_ok());
    t.settle();
    CHECK(t.mount->rename(kRootInode, "new", kRootInode, "recycled").is_ok());
}

// --- programs that sync

TEST_CASE("removing, renaming or replacing a synced file waits for its commit (A7)") {
    for (const std::string place : {"private", "sole_writer", "reconnected", "upgraded"}) {
        CAPTURE(place);
        Losing t({.sole_writer = place != "private"});
        const InodeId in = place == "private" ? t.dir : t.other.mkdir(kRootInode, "existing")->ino;
        int probes = 0;
        const auto until_logging = [&] {
            do {
                REQUIRE(t.mount->mkdir(in, std::to_string(++probes)).is_ok());
                REQUIRE(probes < 100);
            } while (t.mount->logged() == 0);
        };
        std::vector<HandleId> handles;
        for (const std::string name : {"removed", "renamed", "replaced"}) {
            handles.push_back(t.create(in, name, kReadWrite).handle);
            t.append(handles.back());
            REQUIRE(t.mount->fsync(handles.back()).is_ok());
        }
        if (place == "upgraded") t.replace_client();
        for (const HandleId handle : handles) REQUIRE(t.close(handle) == Errc::ok);
        if (place == "reconnected") {
            t.mount->cut_off();
            t.cluster.run_for(2 * kClientLease);
            t.mount->join_again();
            t.settle();
        }
        t.cluster.run_for(kSecond / 2);
        until_logging();
        for (const char* name : {"plain", "source"}) REQUIRE(t.mount->file(in, name).is_ok());
        const auto is_logged = [&](const Status& status) {
            REQUIRE(status.is_ok());
            return t.mount->logged() > 0;
        };
        CHECK_FALSE(is_logged(t.mount->unlink(in, "removed")));
        CHECK_FALSE(is_logged(t.mount->rename(in, "renamed", in, "elsewhere")));
        CHECK_FALSE(is_logged(t.mount->rename(in, "source", in, "replaced")));
        t.isolate();
        CHECK(is_logged(t.mount->unlink(in, "plain")));  // the directory is still leased
        t.restart();
        CHECK(t.other.find(in, "removed").code() == Errc::noent);
        CHECK(t.other.find(in, "elsewhere")->size == kPiece);
        CHECK(t.other.find(in, "replaced")->size == 0);
    }
}

}  // namespace
}  // namespace lumeofs::client_test

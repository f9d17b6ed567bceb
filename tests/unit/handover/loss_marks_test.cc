// SPDX-License-Identifier: Apache-2.0
// The mark of a file that has lost data (L2), for each cause of a loss.
#include "tests/unit/handover/loss_fixture.h"

namespace lumeofs::client_test {
namespace {

TEST_CASE("a file that lost data gets no new name on any host, but can be removed (L2)") {
    for (const Cause cause : kCauses) {
        CAPTURE(cause);
        Losing t;
        t.lose_closed_file(cause);
        t.check_marked(t.as(kColleague), error_of(cause));
        t.settle();
        CHECK(t.status().marked.empty());
        t.check_marked(t.as(kColleague));
        t.check_marked(t.other);
        CHECK(t.other.open(t.file, 0).code() == Errc::io);
        CHECK(t.as(kAuthor).unlink(t.parent, "new").is_ok());  // in spite of the fence
    }
}

TEST_CASE("a mark ends with a rewrite or a touch, and with nothing else (L2)") {
    for (const Cause cause : kCauses) {
        CAPTURE(cause);
        Losing t;
        t.mark(cause);
        t.accept(0);
        for (Namer* user : {&t.as(kAuthor), &t.other}) {
            CHECK(t.elsewhere(t.file).size() == kPiece);
            REQUIRE(user->set_mode(t.file, 0640).is_ok());
            REQUIRE(t.touch(*user, FileTime::of(kDay)) == Errc::ok);
            REQUIRE(user->close(user->open(t.file)->handle).is_ok());
            t.check_marked(*user);
        }
        // The cluster's mark does not depend on the cause, so one kind of end for each is enough.
        switch (cause) {
            case Cause::restart: t.rewrite(*t.mount, 0); break;
            case Cause::conflict: t.rewrite(t.other); break;
            case Cause::write_back: REQUIRE(t.touch(*t.mount) == Errc::ok); break;
            case Cause::lost_lock:
            case Cause::ended_session: REQUIRE(t.touch(t.other) == Errc::ok); break;
        }
        t.settle();
        CHECK(t.other.link(t.file, kRootInode, "second").is_ok());
        CHECK(t.publish(*t.mount) == Errc::ok);
    }
}

TEST_CASE("a file that is rewritten or touched right after its loss is not marked later (L2)") {
    for (const Cause cause : causes(Cause::restart)) {
        for (const bool touches : {false, true}) {
            CAPTURE(cause);
            CAPTURE(touches);
            Losing t;
            t.lose_closed_file(cause);
            Namer& user = t.as(kColleague);
            // Somebody must hear of the loss first.
            CHECK((touches ? t.touch(user) : user.open(t.file).code()) == error_of(cause));
            if (touches) REQUIRE(t.touch(user) == Errc::ok);
            if (!touches) t.rewrite(user);
            t.settle();
            CHECK(t.publish(t.other) == Errc::ok);
            if (!touches) CHECK(t.elsewhere(t.file) == pattern(2, 50));
        }
    }
}

TEST_CASE("a file that was lost after its close is replaced at the first attempt") {
    Losing t;
    t.lose_closed_file(Cause::restart);
    t.rewrite(t.as(kAuthor));
    CHECK(t.mount->open(t.file, 0).is_ok());
    CHECK(t.elsewhere(t.file) == pattern(2, 50));
}

TEST_CASE("a writer that goes on after a failed write-back does not end the mark (L2)") {
    Losing t;
    const HandleId handle = t.lose_open_file(Cause::write_back, kWriteOnly);
    for (int i = 0; i < 2; ++i)
        CHECK(t.mount->write(handle, 2 * kPiece, kOneByte).code() == Errc::fbig);
    t.append(handle, 2 * kPiece);
    t.settle();
    t.append(handle, 3 * kPiece);
    t.check_marked(t.as(kColleague), Errc::fbig);
    CHECK(t.close(handle) == Errc::fbig);
    t.settle();
    t.check_marked(t.other);
}

TEST_CASE("a file that another host rewrote during the outage is not marked (L2)") {
    for (const bool ends_session : {false, true}) {
        CAPTURE(ends_session);
        Losing t;
        const HandleId handle = t.create_new(kRootInode, kReadWrite);
        t.append(handle);
        REQUIRE(t.mount->sync_all().is_ok());
        t.lose(ends_session ? Cause::ended_session : Cause::conflict, t.file, [&] {
            t.append(handle, kPiece);
            t.rewrite(t.other);
        });
        CHECK(t.close(handle) == Errc::io);
        t.settle();
        CHECK(t.other.link(t.file, kRootInode, "second").is_ok());
        CHECK(t.publish(*t.mount) == Errc::ok);
        CHECK(t.elsewhere(t.file) == pattern(2, 50));
    }
}

TEST_CASE("nobody reads an output that has lost data, until it is written anew or touched (L5)") {
    for (const Cause cause : kCauses) {
        CAPTURE(cause);
        Losing t;
        t.close(t.lose_output(cause));
        CHECK(t.as(kColleague).open(t.file, 0).code() == Errc::io);
        t.settle();
        for (Namer* user : {&t.as(kColleague), &t.other}) {
            CHECK(user->open(t.file, 0).code() == Errc::io);
            t.check_marked(*user);
        }
        if (cause == Cause::conflict) {
            REQUIRE(t.touch(t.other) == Errc::ok);
            CHECK(t.elsewhere(t.file) == pattern(1, kPiece));
        } else {
            t.rewrite(t.as(kAuthor));
            CHECK(t.elsewhere(t.file) == pattern(2, 50));
        }
    }
}

TEST_CASE("a file with a synced byte stays readable, and keeps its time (L5)") {
    for (const Cause cause : causes(Cause::ended_session)) {
        for (const std::string sync :
             {"fsync", "barrier", "another host", "close", "only a reader"}) {
            CAPTURE(cause);
            CAPTURE(sync);
            Losing t;
            t.close(t.lose_output(cause, [&] {
                if (sync == "barrier") REQUIRE(t.mount->sync_all().is_ok());
                if (sync == "another host") t.rewrite(t.other, 0);
                if (sync == "close") t.rewrite(*t.mount, 0);
                if (sync == "only a reader") t.elsewhere(t.file);
                if (sync != "fsync") return;
                const HandleId second = t.mount->open(t.file, 0)->handle;
                REQUIRE(t.mount->fsync(second).is_ok());
                t.close(second);
            }));
            // The time of the last write may yet be committed, but no later one.
            const Nanos closed_at = t.mount->vfs->parts().meta().cluster_now();
            const Nanos earliest = t.other.lookup("new")->mtime.ns();
            t.settle();
            CHECK(t.other.open(t.file, 0).is_ok() == (sync != "only a reader"));
            CHECK(t.other.lookup("new")->mtime.ns() >= earliest);
            CHECK(t.other.lookup("new")->mtime.ns() <= closed_at);
            t.check_marked(t.other);
        }
    }
}

TEST_CASE("an output stays readable if its program has been told of a failed write-back (L5)") {
    Losing t;
    const HandleId handle = t.lose_output(Cause::write_back);
    SUBCASE("by a write") { CHECK(t.mount->write(handle, 0, kOneByte).code() == Errc::fbig); }
    SUBCASE("or if another descriptor has synced new bytes") {
        const HandleId second = t.mount->open(t.file, kWriteOnly | OpenMode::kAppend)->handle;
        t.append(second);
        t.close(second);
    }
    SUBCASE("by an fsync") { CHECK(t.mount->fsync(handle).code() == Errc::fbig); }
    t.close(handle);
    t.settle();
    CHECK(t.other.open(t.file, 0).is_ok());
    t.check_marked(t.other);
}

TEST_CASE("a cluster in format 4 only marks an output (L5)") {
    Losing t({.format = 4});
    t.close(t.lose_output(Cause::ended_session));
    t.settle();
    CHECK(t.elsewhere(t.file).size() == kPiece);
    t.check_marked(t.other);
}

TEST_CASE("an empty log that lost only its mode can be rotated (L2)") {
    for (const Cause cause : {Cause::restart, Cause::ended_session, Cause::lost_lock}) {
        CAPTURE(cause);
        Losing t;
        const HandleId log = t.create_new(kRootInode, kWriteOnly | OpenMode::kExclusive);
        t.lose(cause, t.file, [&] { REQUIRE(t.mount->set_mode(t.file, 0640).is_ok()); });
        t.close(log);
        t.settle();
        CHECK(t.refused(kAuthor) == kEveryCall);
        CHECK(t.as({kOtherService, kAuthor.uid})
                  .rename(kRootInode, "new", kRootInode, "log.1")
                  .is_ok());
        CHECK(t.elsewhere(t.file).empty());
    }
}

TEST_CASE("a log that lost only appends can be rotated (L2)") {
    for (const Cause cause : causes(Cause::write_back)) {
        CAPTURE(cause);
        Losing t;
        REQUIRE(t.close(t.create_new(kRootInode, kWriteOnly)) == Errc::ok);
        const HandleId log = t.create_new(kRootInode, kWriteOnly | OpenMode::kAppend);
        t.append(log);
        REQUIRE(t.mount->sync_all().is_ok());
        t.lose(cause, t.file, [&] { t.append(log); });
        t.settle();
        CHECK(t.as(kColleague).rename(kRootInode, "new", kRootInode, "log.1").is_ok());
        CHECK(t.other.rename(kRootInode, "log.1", kRootInode, "data").is_ok());
        CHECK(t.refused(kAuthor) == kEveryCall);
    }
}

}  // namespace
}  // namespace lumeofs::client_test

// SPDX-License-Identifier: Apache-2.0
// The fence that stops the author of a lost change (L3, L4), for each cause of a loss.
#include "tests/unit/handover/loss_fixture.h"

namespace lumeofs::client_test {
namespace {

TEST_CASE("data that is lost after its close fences its author until the loss is accepted (L3)") {
    for (const Cause cause : kCauses) {
        CAPTURE(cause);
        Losing t;
        t.lose_closed_file(cause);
        CHECK(t.as(kAuthor).unlink(kRootInode, "data").code() == Errc::io);
        t.settle();
        CHECK(t.refused(kAuthor) == kEveryCall);
        CHECK(t.mount->open(t.data, kWriteOnly | OpenMode::kTruncate).code() == Errc::io);
        CHECK(t.elsewhere(t.data).size() == 100);
        CHECK(t.refused(kColleague) == kNoCall);
        REQUIRE(t.status().fences.size() == 1);
        CHECK(t.status().fences[0].text() ==
              "user 1000 in control group 5 has lost changes to inode " + t.file.to_string() +
                  ", and cannot create, remove, truncate, rename or link files");
        t.accept(kColleague.uid);
        CHECK(t.refused(kAuthor) == kEveryCall);
        t.accept(kAuthor.uid);
        CHECK(t.refused(kAuthor) == kNoCall);
        CHECK(t.status().fences.empty());
    }
}

TEST_CASE("a lost directory operation fences its author (L3)") {
    for (const Cause cause : kCauses) {
        CAPTURE(cause);
        Losing t;
        t.lose_name(cause);
        CHECK(t.refused(kAuthor) == kEveryCall);
        CHECK(t.mount->create("file").code() == Errc::io);
        CHECK(t.mount->sync(kRootInode).code() == Errc::io);
        CHECK(t.mount->read(t.mount->open(t.data, 0)->handle, 0, 200)->size() == 100);
        CHECK(t.refused(kColleague) == kNoCall);
        t.accept(0);
        CHECK(t.refused(kAuthor) == kNoCall);
    }
}

TEST_CASE("a lost exclusive creation fences its author even while the file is open (L3)") {
    for (const Cause cause : causes(Cause::restart)) {
        CAPTURE(cause);
        Losing t;
        HandleId claim = 0;
        t.lose(
            cause, t.dir, [&] { claim = t.create_new(t.dir, kReadWrite | OpenMode::kExclusive); });
        t.settle();
        CHECK(t.as(kAuthor).fsync(claim).code() == Errc::io);
        CHECK(t.refused(kAuthor) == kEveryCall);
    }
}

TEST_CASE("a write-only file fences its writer unless a write or fsync reports the loss (L3)") {
    for (const Cause cause : causes(Cause::write_back)) {
        for (const std::string last_call : {"none", "write", "fsync"}) {
            CAPTURE(cause);
            CAPTURE(last_call);
            Losing t;
            const HandleId handle = t.lose_open_file(cause, kWriteOnly);
            if (last_call == "write")
                CHECK(t.mount->write(handle, 2 * kPiece, kOneByte).code() == error_of(cause));
            if (last_call == "fsync") CHECK(t.mount->fsync(handle).code() == error_of(cause));
            t.close(handle);  // as an exit does, which ignores the result
            t.settle();
            CHECK(t.refused(kAuthor) == (last_call == "none" ? kEveryCall : kNoCall));
            t.check_marked(t.other);
        }
    }
}

TEST_CASE("a fenced author cannot copy a file that it has lost data of (L3)") {
    for (const Cause cause : causes(Cause::restart)) {
        CAPTURE(cause);
        Losing t;
        t.close(t.lose_open_file(cause, kWriteOnly));
        for (int i = 0; i < 2; ++i) CHECK(t.as(kAuthor).open(t.file, 0).code() == Errc::io);
        t.settle();
        CHECK(t.as(kAuthor).open(t.file, 0).code() == Errc::io);
        CHECK(t.as(kAuthor).open(t.data, 0).is_ok());
        CHECK(t.as(kColleague).open(t.file, 0).is_ok());
        t.accept(kAuthor.uid);
        CHECK(t.as(kAuthor).open(t.file, 0).is_ok());
    }
}

TEST_CASE("a loss in a file that is updated in place fences nobody (L3)") {
    for (const Cause cause : causes(Cause::restart)) {
        CAPTURE(cause);
        Losing t;
        t.mark(cause);
        CHECK(t.refused(kAuthor) == kNoCall);
        CHECK(t.status().fences.empty());
    }
}

TEST_CASE("the author of a file's data is its opener, also after an upgrade and a crash (L3)") {
    Losing t;
    const HandleId handle = t.create_new(kRootInode, kWriteOnly);
    t.append(handle);
    t.replace_client();
    t.restart();
    t.as(kColleague);
    t.append(handle, kPiece);
    t.isolate();
    t.restart();
    CHECK(t.refused(kAuthor) == kEveryCall);
    CHECK(t.refused(kColleague) == kNoCall);
}

TEST_CASE("a fence binds one user of one group, or with root the whole group (L4)") {
    struct Row {
        Author author;
        std::vector<Author> bound, free;
    };
    const Row rows[] = {
        {kAuthor, {kAuthor, {0, 1000}}, {kColleague, {kService, 0}, {kOtherService, 1000}, {0, 0}}},
        {{kService, 0}, {{kService, 0}, kAuthor, {0, 0}}, {{kOtherService, 0}, {0, 1000}}},
        {{0, 1000}, {{0, 1000}, kAuthor, {kOtherService, 1000}}, {kColleague, {0, 1001}, {0, 0}}},
        {{0, 0}, {{0, 0}, {kService, 0}}, {kAuthor, {0, 1000}}},
    };
    for (const Row& row : rows) {
        INFO("the author is user ", row.author.uid, " of group ", row.author.group);
        Losing t;
        t.lose_name(Cause::restart, row.author);
        for (const Author& who : row.bound) CHECK(t.refused(who) == kEveryCall);
        for (const Author& who : row.free) CHECK(t.refused(who) == kNoCall);
    }
}

TEST_CASE("a full cluster can be emptied by the user whose data did not fit (L4)") {
    Losing t;
    const HandleId handle = t.create_new(kRootInode, kWriteOnly);
    REQUIRE(t.mount->write(handle, 0, pattern(1, 900'000)).is_ok());
    t.cluster.fill_chunkds();
    t.cluster.run_for(3 * kSecond);
    REQUIRE(t.close(handle) == Errc::nospc);
    CHECK(t.refused(kAuthor) == kNewNames);
    for (int i = 0; i < 2; ++i) CHECK(t.mount->sync_all().code() == Errc::nospc);
    CHECK(t.mount->unlink(kRootInode, "new").is_ok());
    t.accept(kAuthor.uid);
    CHECK(t.mount->sync_all().is_ok());
}

TEST_CASE("names that exceeded a quota stop no removal, unless others were lost too (L4)") {
    const Losses::Handles handles;
    const Caller caller{.author = kAuthor};
    for (const std::vector<Errc>& errors :
         std::vector<std::vector<Errc>>{{Errc::dquot},
                                        {Errc::nospc},
                                        {Errc::dquot, Errc::exist},
                                        {Errc::exist, Errc::dquot}}) {
        Losses losses(handles, OnLoss::author);
        for (const Errc error : errors) {
            losses.logged(caller, kRootInode, 1);
            losses.lose_names(error);
        }
        CHECK(losses.admit(caller, Losses::Act::remove).is_ok() == (errors.size() == 1));
        CHECK(losses.admit(caller, Losses::Act::rename).code() == Errc::io);
    }
}

TEST_CASE("a directory has one exposure for all files that a thread creates, until the last (L1)") {
    const Losses::Handles handles;
    const Caller caller{.author = kAuthor};
    Losses losses(handles, OnLoss::author);
    const auto exposures = [&] {
        size_t count = 0;
        losses.visit([&](const LossKey& key, const LossEntry*) { count += key.ino == kRootInode; });
        return count;
    };
    for (const uint64_t position : {1U, 3U, 2U}) {
        Handle file;
        file.id = position;
        file.ino = InodeId{100 + position};
        losses.logged_creation(caller, file, kRootInode, position);
    }
    losses.names_committed(kRootInode, 0);
    CHECK(exposures() == 1);
    losses.names_committed(kRootInode, 2);
    CHECK(exposures() == 1);
    losses.names_committed(kRootInode, 3);
    CHECK(exposures() == 0);
}

TEST_CASE("on_loss=mount fences everybody, and on_loss=continue nobody") {
    for (const Cause cause : causes(Cause::restart)) {
        for (const OnLoss policy : {OnLoss::mount, OnLoss::go_on}) {
            CAPTURE(cause);
            CAPTURE(policy);
            Losing t({.on_loss = policy});
            t.lose_closed_file(cause);
            t.settle();
            for (const Author& who : {kAuthor, Author{kOtherService, 0}})
                CHECK(t.refused(who) == (policy == OnLoss::mount ? kEveryCall : kNoCall));
            CHECK(t.mount->sync_all().code() == error_of(cause));
            t.accept(kAuthor.uid);
            CHECK(t.refused(kColleague) == kNoCall);
            t.check_marked(*t.mount);
        }
    }
}

TEST_CASE("a tree whose directory another host has changed in an outage is not published (L3)") {
    Losing t;
    t.lose(Cause::conflict, t.dir, [&] {
        for (const char* name : {"before", "new", "after"})
            REQUIRE(t.as(kAuthor).file(t.dir, name, 100).is_ok());
    });
    t.settle();
    REQUIRE(t.other.find(t.dir, "after").code() == Errc::noent);
    CHECK(t.as(kAuthor).rename(kRootInode, "dir", kRootInode, "release").code() == Errc::io);
    CHECK(t.other.find(kRootInode, "release").code() == Errc::noent);
    t.accept(kAuthor.uid);
    CHECK(t.mount->rename(kRootInode, "dir", kRootInode, "release").is_ok());
}

}  // namespace
}  // namespace lumeofs::client_test

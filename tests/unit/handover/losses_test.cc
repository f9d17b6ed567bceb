// SPDX-License-Identifier: Apache-2.0
// The rule for what follows a lost change (client/inode/losses.h), for each cause of a loss.
#include "tests/unit/handover/loss_fixture.h"

namespace lumeofs {

// Replaces common/base/own_release.cc.
const Release& own_release() { return client_test::simulated_release(); }

}  // namespace lumeofs

namespace lumeofs::client_test {
namespace {

// --- marks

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
        CHECK_FALSE(t.mount->vfs->parts().losses().has(client::LossKind::refusal));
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
        CHECK(t.refused(kAuthor) == kDestructive);
    }
}

TEST_CASE("in cluster format 3 the mount keeps the mark, through crashes and upgrades (L2)") {
    for (const Cause cause : kCauses) {
        CAPTURE(cause);
        Losing t({.format = 3});
        t.mark(cause);
        t.restart();
        t.settle();
        t.replace_client();
        t.settle();
        CHECK(t.status().marked == std::vector{t.file});
        CHECK((t.cluster.committed(t.file).flags & InodeFlags::kLostData) == 0);
        REQUIRE(t.touch(*t.mount, FileTime::of(kDay)) == Errc::ok);
        t.check_marked(t.as(kColleague), error_of(cause));
        switch (cause) {
            case Cause::restart: t.rewrite(t.other); break;
            case Cause::conflict: REQUIRE(t.other.unlink(kRootInode, "new").is_ok()); break;
            case Cause::write_back: t.rewrite(*t.mount); break;
            case Cause::ended_session: REQUIRE(t.touch(*t.mount) == Errc::ok); break;
        }
        REQUIRE(t.cluster.run_until([&] { return t.status().marked.empty(); }, kMinute));
        CHECK(t.publish(*t.mount) == (cause == Cause::conflict ? Errc::noent : Errc::ok));
    }
}

// --- fences

TEST_CASE("data that is lost after its close fences its author until the loss is accepted (L3)") {
    for (const Cause cause : kCauses) {
        CAPTURE(cause);
        Losing t;
        t.lose_closed_file(cause);
        CHECK(t.as(kAuthor).unlink(kRootInode, "data").code() == Errc::io);
        t.settle();
        CHECK(t.refused(kAuthor) == kDestructive);
        CHECK(t.mount->open(t.data, kWriteOnly | OpenMode::kTruncate).code() == Errc::io);
        CHECK(t.elsewhere(t.data).size() == 100);
        CHECK(t.refused(kColleague) == kNoCall);
        REQUIRE(t.status().fences.size() == 1);
        CHECK(t.status().fences[0].text() ==
              "user 1000 in /job has lost changes to inode " + t.file.to_string() +
                  ", and cannot remove, truncate, rename or link files");
        t.accept(kColleague.uid);
        CHECK(t.refused(kAuthor) == kDestructive);
        t.accept(kAuthor.uid);
        CHECK(t.refused(kAuthor) == kNoCall);
        CHECK(t.status().fences.empty());
    }
}

TEST_CASE("a lost directory operation also stops its author's creations (L3)") {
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
            CHECK(t.refused(kAuthor) == (last_call == "none" ? kDestructive : kNoCall));
            t.check_marked(t.other);
        }
    }
}

// When its rename is refused, Python's shutil.move copies the file over the target.
TEST_CASE("an author who has failed to rename or link a marked file cannot copy it (L5)") {
    for (const Cause cause : kCauses) {
        CAPTURE(cause);
        Losing t;
        t.close(t.lose_open_file(cause, kReadWrite | OpenMode::kExclusive));
        CHECK(t.publish(t.as(kAuthor)) == error_of(cause));
        CHECK(t.mount->open(t.file, 0).code() == Errc::io);
        t.settle();
        t.restart();
        CHECK(t.refused(kAuthor) == kNoCall);
        CHECK(t.mount->open(t.file, 0).code() == Errc::io);
        t.accept(kAuthor.uid);
        CHECK(t.mount->open(t.file, 0).is_ok());

        for (Namer* user : {&t.as(kColleague), &t.other}) {
            CHECK(user->open(t.file, 0).is_ok());
            const bool links = cause == Cause::conflict;
            CHECK((links ? user->link(t.file, t.parent, "x").code() : t.publish(*user)) ==
                  Errc::io);
            CHECK(user->open(t.file, 0).code() == Errc::io);
        }
        REQUIRE(t.touch(t.other) == Errc::ok);
        CHECK(t.mount->open(t.file, 0).is_ok());
        CHECK(t.elsewhere(t.file) == pattern(1, kPiece));
    }
}

TEST_CASE("a fenced author cannot copy a marked file (L5)") {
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
    CHECK(t.refused(kAuthor) == kDestructive);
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

TEST_CASE("a fenced author can remove and empty only what was created after the loss (L4)") {
    for (const Cause cause : causes(Cause::restart)) {
        CAPTURE(cause);
        Losing t;
        t.lose_closed_file(cause);
        t.settle();
        Namer& author = t.as(kAuthor);
        const InodeId later = t.private_directory("later");
        for (const InodeId in : {kRootInode, later}) {
            const InodeId scratch = *author.file(in, "scratch", 100);
            CHECK(author.rename(in, "scratch", in, "result").code() == Errc::io);
            CHECK(author.truncate(scratch, 0).is_ok());
            CHECK(author.unlink(in, "scratch").is_ok());
        }
        CHECK(author.rmdir(later, "first").is_ok());
        CHECK(author.unlink(kRootInode, "missing").code() == Errc::noent);
        REQUIRE(t.close(t.create(kRootInode, "data", kWriteOnly).handle) == Errc::ok);
        CHECK(author.unlink(kRootInode, "data").code() == Errc::io);  // that created nothing

        REQUIRE(author.file(kRootInode, "between", 100).is_ok());
        t.lose_another_file(cause);
        CHECK(t.as(kAuthor).unlink(kRootInode, "between").code() == Errc::io);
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
            t.departed = {kAuthor};
            t.settle();
            for (const Author& who : {kAuthor, Author{kOtherService, 0}})
                CHECK(t.refused(who) == (policy == OnLoss::mount ? kDestructive : kNoCall));
            CHECK(t.mount->sync_all().code() == error_of(cause));
            t.accept(kAuthor.uid);
            CHECK(t.refused(kColleague) == kNoCall);
            t.check_marked(*t.mount);
        }
    }
}

TEST_CASE("a fence ends when its author has no process left") {
    for (const Cause cause : causes(Cause::restart)) {
        CAPTURE(cause);
        Losing t;
        t.departed = {kColleague, {kOtherService, kAuthor.uid}};
        t.lose_closed_file(cause);
        t.settle();
        CHECK(t.refused(kAuthor) == kDestructive);
        t.departed.insert(kAuthor);
        t.cluster.run_for(kSecond);
        CHECK(t.refused(kAuthor) == kNoCall);
        t.check_marked(*t.mount);
    }
}

TEST_CASE("news that an author has left does not end the fence of a later loss") {
    Losing t;
    t.is_slow = true;
    t.lose_closed_file(Cause::write_back);
    t.settle();
    REQUIRE(t.unanswered.size() == 1);
    t.lose_another_file(Cause::write_back);
    t.unanswered[0](std::nullopt);
    REQUIRE(t.status().fences.size() == 1);
    CHECK(t.status().fences[0].inodes == std::vector{t.file});
}

// --- successors

TEST_CASE("neither a crash nor a live upgrade ends a fence or a mark, or undoes an acceptance") {
    for (const Cause cause : causes(Cause::write_back)) {
        CAPTURE(cause);
        Losing t;
        t.lose_closed_file(cause);
        for (int i = 0; i < 2; ++i) {
            t.isolate();
            t.restart();
        }
        t.replace_client();
        t.settle();
        CHECK(t.refused(kAuthor) == kDestructive);
        CHECK(t.refused(kColleague) == kNoCall);
        t.check_marked(t.other);
        t.accept(kAuthor.uid);
        t.restart();
        CHECK(t.refused(kAuthor) == kNoCall);
        CHECK(t.mount->sync_all().is_ok());
    }
}

TEST_CASE("a write can still report a loss to its program after a crash or an upgrade") {
    for (const bool crashes : {false, true}) {
        CAPTURE(crashes);
        Losing t;
        const HandleId handle = t.lose_open_file(Cause::write_back, kWriteOnly);
        t.settle();
        crashes ? t.restart() : t.replace_client();
        CHECK(t.refused(kAuthor) == kDestructive);
        CHECK(t.mount->write(handle, 2 * kPiece, kOneByte).code() == Errc::fbig);
        CHECK(t.refused(kAuthor) == kNoCall);
    }
}

TEST_CASE("a release without loss records passes on errors and marks, and gets them") {
    Losing t({.format = 3});
    t.lose_closed_file(Cause::write_back);
    t.settle();
    t.replace_client([&](wire::SavedClientT& state) {
        wire::SavedLossesT& saved = *state.losses;
        REQUIRE(saved.data.size() == 1);
        CHECK(saved.data[0]->ino == t.file.value);
        CHECK(saved.data[0]->errc == static_cast<uint16_t>(Errc::fbig));
        CHECK(saved.data[0]->told == 0);
        CHECK(saved.last_errc == static_cast<uint16_t>(Errc::fbig));
        saved.records.clear();
        saved.touched = {t.dir.value};
        saved.users_told = {kColleague.uid};
    });
    CHECK(t.refused(kAuthor) == kNoCall);
    t.check_marked(*t.mount, Errc::fbig);
    CHECK(t.mount->open(t.file).code() == Errc::fbig);
    for (const bool is_first : {true, false}) {
        CHECK(t.mount->sync(t.dir).code() == (is_first ? Errc::io : Errc::ok));
        CHECK(t.mount->sync_all().code() == (is_first ? Errc::fbig : Errc::ok));
    }
    CHECK(t.as(kColleague).sync_all().is_ok());
}

TEST_CASE("a crash ledger of version 2 yields errors and marks, and fences nobody") {
    using Kind = CrashLedger::Kind;
    Losing t;
    t.file = *t.mount->file(kRootInode, "new", 100);
    t.parent = kRootInode;
    const Opened clean = t.create(kRootInode, "clean", kWriteOnly),
                 dirty = t.create(kRootInode, "dirty", kWriteOnly);
    const int32_t thread = t.mount->caller.pid;
    for (CrashLedger::Record& record : t.records) {
        REQUIRE(record.kind != Kind::loss);
        if (record.kind == Kind::handle) record.values[2] &= UINT32_MAX, record.values[6] = 0;
    }
    // An inode, and whether data was lost, names were lost, and a close had returned.
    t.records.push_back({Kind::change, 0, {t.file.value, 1, 0, 1}});
    t.records.push_back({Kind::change, 0, {dirty.attr.ino.value, 1, 0, 0}});
    t.records.push_back({Kind::change, thread, {t.dir.value, 0, 1, 0}});
    t.restart();
    t.settle();
    CHECK(t.mount->vfs->parts().losses().counts().lost_in_crash == 3);
    CHECK(t.refused(kAuthor) == kNoCall);
    t.check_marked(t.other);
    CHECK(t.mount->write(dirty.handle, 0, kOneByte).code() == Errc::io);
    CHECK(t.mount->write(clean.handle, 0, kOneByte).is_ok());
    for (const Errc expected : {Errc::io, Errc::ok}) {
        CHECK(t.mount->open(t.file).code() == expected);
        CHECK(t.mount->fsync(clean.handle).code() == expected);
        CHECK(t.mount->sync_all().code() == expected);
    }
}

// --- barriers

TEST_CASE(
    "a barrier fails for the author and root until the loss is accepted, and once for others") {
    for (const Cause cause : causes(Cause::restart)) {
        CAPTURE(cause);
        Losing t;
        t.lose_closed_file(cause);
        for (const Errc bystander : {error_of(cause), Errc::ok}) {
            CHECK(t.as(kAuthor).sync_all().code() == error_of(cause));
            CHECK(t.as({kOtherService, kAuthor.uid}).sync_all().code() == error_of(cause));
            CHECK(t.as(kColleague).sync_all().code() == bystander);
            CHECK(t.as({kOtherService, 0}).sync_all().code() == error_of(cause));
        }
        CHECK(t.refused(kAuthor) == kDestructive);
        t.accept(kAuthor.uid);
        CHECK(t.mount->sync_all().is_ok());
    }
}

TEST_CASE("an unmount reports a loss that was not accepted, and leaves the mark in the cluster") {
    for (const Cause cause : causes(Cause::restart)) {
        for (const bool accepts : {false, true}) {
            CAPTURE(cause);
            CAPTURE(accepts);
            Losing t;
            t.lose_closed_file(cause);
            if (accepts) t.accept(kAuthor.uid);
            if (!accepts) REQUIRE(t.as(kAuthor).sync_all().code() == error_of(cause));
            CHECK(t.unmount() == (accepts ? Errc::ok : error_of(cause)));
            t.check_marked(t.other);
        }
    }
}

TEST_CASE("an unmount stores a mark whose first request failed with another loss") {
    for (const Cause cause : {Cause::conflict, Cause::ended_session}) {
        CAPTURE(cause);
        Losing t;
        const HandleId handle = t.lose_open_file(Cause::write_back, kReadWrite);
        t.settle();
        t.dir = t.private_directory("again");
        t.lose(cause, t.dir, [&] {
            REQUIRE(t.mount->mkdir(t.dir, "new").is_ok());
            t.close(handle);
            t.cluster.run_for(kSecond);
        });
        t.unmount();
        t.check_marked(t.other);
    }
}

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

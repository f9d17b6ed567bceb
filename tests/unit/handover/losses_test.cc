// SPDX-License-Identifier: Apache-2.0
// A loss (client/inode/losses.h) reaches the next client, barriers and the unmount.
#include "tests/unit/handover/loss_fixture.h"

namespace lumeofs {

// Replaces common/base/own_release.cc.
const Release& own_release() { return client_test::simulated_release(); }

}  // namespace lumeofs

namespace lumeofs::client_test {
namespace {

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

}  // namespace
}  // namespace lumeofs::client_test

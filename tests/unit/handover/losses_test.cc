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
        CHECK(t.refused(kAuthor) == kEveryCall);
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
        CHECK(t.refused(kAuthor) == kEveryCall);
        CHECK(t.mount->write(handle, 2 * kPiece, kOneByte).code() == Errc::fbig);
        CHECK(t.refused(kAuthor) == kNoCall);
    }
}

// --- barriers

TEST_CASE("a barrier fails for the author until the loss is accepted, and once for others") {
    for (const Cause cause : causes(Cause::restart)) {
        CAPTURE(cause);
        Losing t;
        t.lose_closed_file(cause);
        for (const Errc bystander : {error_of(cause), Errc::ok}) {
            CHECK(t.as(kAuthor).sync_all().code() == error_of(cause));
            CHECK(t.as({kOtherService, kAuthor.uid}).sync_all().is_ok());  // this user was told
            CHECK(t.as(kColleague).sync_all().code() == bystander);
            CHECK(t.as({kOtherService, 0}).sync_all().code() == bystander);
        }
        CHECK(t.refused(kAuthor) == kEveryCall);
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

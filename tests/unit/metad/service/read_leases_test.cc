// SPDX-License-Identifier: Apache-2.0
#include "metad/sessions/state/read_leases.h"

#include <doctest/doctest.h>

#include "tests/unit/metad/service/three_sessions.h"

using namespace lumeofs;
using namespace lumeofs::metad;

namespace {

struct Readers {
    std::vector<PendingRecall> sent;
    uint64_t last_grant = 0;
    ReadLeases table{Term{3},
                     [this](const PendingRecall& recall) { sent.push_back(recall); },
                     [this](SessionId) { return last_grant; }};
    int answered = 0;

    // A change by `session`, up to the point where it may be proposed.
    void change(SessionId session, Nanos now = 0) {
        table.block(kF);
        table.recall_others(session, kF, now, [this] { ++answered; });
    }
};

}  // namespace

TEST_CASE("many sessions keep one inode, and a change waits for all but its own") {
    Readers f;
    CHECK(f.table.grant(kA, kF, 0));
    CHECK(f.table.grant(kB, kF, 0));
    CHECK(f.table.grant(kC, kF, 0));
    f.change(kA);
    CHECK(f.answered == 0);
    REQUIRE(f.sent.size() == 2);
    CHECK(f.sent[0].number != f.sent[1].number);
    f.table.acknowledge(kB, kF, f.sent[0].number);
    CHECK(f.answered == 0);
    f.table.acknowledge(kC, kF, f.sent[1].number);
    CHECK(f.answered == 1);
    CHECK(f.table.has(kA, kF));
    CHECK_FALSE(f.table.others_have(kA, kF));
    CHECK(f.table.pending().empty());
}

TEST_CASE("while an inode is being changed nobody gets it, and for a while after a recall") {
    Readers f;
    CHECK(f.table.grant(kB, kF, 0));
    f.change(kA);
    CHECK_FALSE(f.table.grant(kC, kF, 0));
    CHECK_FALSE(f.table.grant(kB, kF, 0));  // recalled: what is answered now must not be kept
    f.table.acknowledge(kB, kF, f.sent[0].number);
    CHECK(f.answered == 1);
    CHECK_FALSE(f.table.grant(kB, kF, kSecond));
    f.table.unblock(kF);
    CHECK_FALSE(f.table.grant(kB, kF, kMillisecond));
    CHECK(f.table.grant(kB, kF, 3 * kSecond));
}

TEST_CASE("only the number of the recall that is under way answers it") {
    Readers f;
    f.table.grant(kB, kF, 0);
    f.change(kA);
    f.table.acknowledge(kB, kF, 0);
    f.table.acknowledge(kB, kF, f.sent[0].number + 1);
    f.table.acknowledge(kB, kG, f.sent[0].number);
    f.table.acknowledge(kC, kF, f.sent[0].number);
    CHECK(f.answered == 0);
    CHECK(f.sent[0].number >
          first_number(Term{3}));  // of this term: an answer to an earlier leader is none
    f.table.resend(kSecond, kSecond);
    REQUIRE(f.sent.size() == 2);
    CHECK(f.sent[1].number == f.sent[0].number);
    f.table.acknowledge(kB, kF, f.sent[1].number);
    CHECK(f.answered == 1);
}

TEST_CASE("a session that drops everything or is ended answers all its recalls") {
    Readers f;
    f.table.grant(kB, kF, 0);
    f.table.grant(kB, kG, 0);
    f.change(kA);
    CHECK(f.table.count() == 2);
    f.table.drop_session(kB);
    CHECK(f.answered == 1);
    CHECK(f.table.count() == 0);
    CHECK(f.table.pending().empty());
}

TEST_CASE("a return that crosses a new grant leaves the lease") {
    Readers f;
    const std::vector<uint64_t> file{kF.value};
    REQUIRE(f.table.grant(kA, kF, 0));
    f.last_grant = 1;
    SUBCASE("by a query") { REQUIRE(f.table.grant(kA, kF, 0)); }
    SUBCASE("for pages") {
        REQUIRE(f.table.grant_or_wait(kA, kF, [] {}));
    }
    SUBCASE("by an attach") { f.table.keep_only(kA, {kF}, 0); }
    CHECK(f.table.take_returned(kA, file, 1) == file);
    CHECK(f.table.take_returned(kB, file, 2).empty());
    CHECK(f.table.has(kA, kF));
    CHECK(f.table.take_returned(kA, file, 2).empty());
    CHECK(f.table.count() == 0);
}

TEST_CASE("dropped leases end at once, and freeing them later spares a new grant") {
    Readers f;
    REQUIRE(f.table.grant(kA, kF, 0));
    f.table.drop_session(kA);
    f.change(kB);
    CHECK(f.answered == 1);
    CHECK(f.sent.empty());
    f.table.unblock(kF);
    f.table.give(kA, kF, 0);
    f.table.resend(kSecond, 0);
    CHECK(f.table.count() == 1);
    f.change(kB);
    CHECK(f.answered == 1);
    CHECK(f.sent.size() == 1);
}

TEST_CASE("when there are too many in all, only who has few gets more") {
    ReadLeases table(
        Term{3}, [](const PendingRecall&) {}, [](SessionId) { return uint64_t{0}; }, 100);
    auto grant = [&table](SessionId session, uint64_t count) {
        uint64_t granted = 0;
        for (uint64_t ino = 1; ino <= count; ++ino)
            granted += table.grant(session, InodeId{ino}, 0);
        return granted;
    };
    CHECK(grant(kA, 90) == 90);
    CHECK(grant(kB, 90) == 50);
    CHECK(grant(kA, 200) == 90);
    CHECK(grant(kC, 90) == 33);
    CHECK(table.count() == 173);
    CHECK(table.limit(kA) == 90);
    table.drop_session(kA);
    CHECK(table.count() == 83);
    CHECK(grant(kC, 90) == 50);
}

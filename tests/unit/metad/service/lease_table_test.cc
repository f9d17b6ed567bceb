// SPDX-License-Identifier: Apache-2.0
#include "metad/sessions/state/lease_table.h"

#include <doctest/doctest.h>

#include <ctime>

#include "tests/unit/metad/service/three_sessions.h"

using namespace lumeofs;
using namespace lumeofs::metad;

namespace {

struct Claims {
    std::vector<PendingRecall> sent;
    uint64_t taken = 0;  // of every inode
    std::vector<std::function<void()>> taking;
    LeaseTable table{
        Term{3},
        {[this](const PendingRecall& recall) { sent.push_back(recall); },
         [this](InodeId) { return taken; },
         [this](InodeId, std::function<void()> done) { taking.push_back(std::move(done)); }}};
    int answered = 0;

    void claim(SessionId session, Claim what, Yield yield = Yield::no) {
        table.claim(
            session, kF, what, 0, [this] { ++answered; }, yield);
    }
    void yield_to_last_recall() {
        REQUIRE(table.prepare_yield(kA, kF, sent.back().number));
        REQUIRE(table.yield(kA, kF, 0));
    }
};

}  // namespace

TEST_CASE("a free inode is claimed at once, a held one after the holder gave it back") {
    Claims f;
    f.claim(kB, Claim::data);
    CHECK(f.answered == 1);
    f.table.grant(kA, kF, Lease::write);
    f.claim(kB, Claim::data);
    CHECK(f.answered == 1);
    REQUIRE(f.sent.size() == 1);
    CHECK(f.sent[0].session == kA);
    f.table.give_back(kA, kF, 0);
    CHECK(f.answered == 2);
    CHECK(f.table.inodes() == 0);
}

TEST_CASE("the holder itself and readers of a read lease do not wait") {
    Claims f;
    f.table.grant(kA, kF, Lease::write);
    f.claim(kA, Claim::data);
    CHECK(f.answered == 1);
    f.table.give_back(kA, kF, 0);
    f.table.grant(kA, kF, Lease::read);
    f.claim(kB, Claim::flush);
    CHECK(f.answered == 2);
    CHECK(f.sent.empty());
}

TEST_CASE("a flush that was under way does not answer a later claim") {
    Claims f;
    f.table.grant(kA, kF, Lease::write);
    f.claim(kB, Claim::flush);
    f.claim(kC, Claim::flush);
    REQUIRE(f.sent.size() == 2);
    f.table.acknowledge(kA, kF, f.sent[0].number, 0);
    CHECK(f.answered == 1);
    f.table.acknowledge(kA, kF, f.sent[1].number, 0);
    CHECK(f.answered == 2);
    CHECK(f.table.held(kA, kF) == Lease::write);
    CHECK(f.table.pending().empty());
}

TEST_CASE("acknowledging a revoke without giving back frees nothing") {
    Claims f;
    f.table.grant(kA, kF, Lease::write);
    f.claim(kB, Claim::data);
    f.table.acknowledge(kA, kF, f.sent[0].number, 0);
    CHECK(f.answered == 0);
    CHECK(f.table.pending().size() == 1);
}

TEST_CASE("a holder that has yielded excludes leases, and the claims that it has not yielded to") {
    Claims f;
    f.table.grant(kA, kF, Lease::write);
    f.claim(kB, Claim::change, Yield::allowed);
    CHECK(f.sent.back().may_yield);
    f.yield_to_last_recall();
    CHECK(f.answered == 1);
    CHECK(f.table.held(kA, kF) == Lease::none);
    CHECK(!f.table.grantable(kB, kF, Lease::read, {}));
    CHECK(f.table.grantable(kA, kF, Lease::write, {}));

    f.claim(kC, Claim::change, Yield::allowed);  // there may be new stores
    CHECK(f.answered == 1);
    f.yield_to_last_recall();
    CHECK(f.answered == 2);

    f.claim(kC, Claim::data);
    CHECK(!f.sent.back().may_yield);
    f.yield_to_last_recall();
    CHECK(f.answered == 2);
    f.table.give_back(kA, kF, 0);
    CHECK(f.answered == 3);
}

TEST_CASE("a yield that was under way does not answer a later claim") {
    Claims f;
    f.table.grant(kA, kF, Lease::write);
    f.claim(kB, Claim::change, Yield::allowed);
    SUBCASE("that allows one") { f.claim(kC, Claim::change, Yield::allowed); }
    SUBCASE("a flush") { f.claim(kC, Claim::flush); }
    REQUIRE(f.table.prepare_yield(kA, kF, f.sent.front().number));
    REQUIRE(f.table.yield(kA, kF, 0));
    CHECK(f.answered == 1);
    CHECK(f.table.pending().size() == 1);
}

TEST_CASE("a blocked inode gives no lease until it is unblocked") {
    Claims f;
    f.table.block(kF);
    CHECK(!f.table.grantable(kA, kF));
    f.claim(kA, Claim::data);
    CHECK(f.answered == 0);
    f.table.unblock(kF, 0);
    CHECK(f.answered == 1);
    CHECK(f.table.grantable(kA, kF));
}

TEST_CASE("waiters are served in turn and recall each other") {
    Claims f;
    f.table.grant(kA, kF, Lease::write);
    int order = 0, b_at = 0, c_at = 0;
    f.table.claim(kB, kF, Claim::data, 0, [&] {
        b_at = ++order;
        f.table.grant(kB, kF, Lease::write);
    });
    f.table.claim(kC, kF, Claim::data, 0, [&] { c_at = ++order; });
    f.table.give_back(kA, kF, 0);
    CHECK(b_at == 1);
    CHECK(c_at == 0);
    REQUIRE(!f.sent.empty());
    CHECK(f.sent.back().session == kB);
    f.table.give_back(kB, kF, 0);
    CHECK(c_at == 2);
}

TEST_CASE("an ended session lets go of everything") {
    Claims f;
    f.table.add_opener(kA, kF, true);
    f.table.grant(kA, kF, Lease::write);
    f.claim(kB, Claim::data);
    f.table.drop_session(kA, 0);
    CHECK(f.answered == 1);
    CHECK(!f.table.is_open(kF));
    CHECK(f.table.inodes() == 0);
}

TEST_CASE("the end of a session that had it open only is no flush of its holder") {
    Claims f;
    f.table.add_opener(kB, kF, false);
    f.table.grant(kA, kF, Lease::write);
    f.claim(kC, Claim::flush);
    REQUIRE(f.sent.size() == 1);
    f.table.drop_session(kB, 0);
    CHECK(f.answered == 0);
    f.table.acknowledge(kA, kF, f.sent[0].number, 0);
    CHECK(f.answered == 1);
}

TEST_CASE("opens are a set per session") {
    Claims f;
    f.table.add_opener(kA, kF, false);
    f.table.add_opener(kA, kF, false);
    CHECK(f.table.only_opener(kA, kF));
    CHECK(!f.table.only_opener(kB, kF));
    f.table.remove_opener(kA, kF);
    CHECK(!f.table.is_open(kF));
}

// It may have written to it, and the next leader must know that it is not its own any more [22,
// 32].
TEST_CASE("what a session that has lapsed may hold is given to others when it was taken from it") {
    Claims f;
    f.table.expect_strangers(7);
    CHECK(f.table.is_open(kF));
    CHECK(f.table.written_by_other(kB, kF));
    f.claim(kB, Claim::flush);
    CHECK(f.answered == 0);
    REQUIRE(f.taking.size() == 1);
    f.taken = 8;
    f.taking[0]();
    CHECK(f.answered == 1);
    CHECK(!f.table.written_by_other(kB, kF));
    f.claim(kC, Claim::data);
    CHECK(f.answered == 2);
    CHECK(f.taking.size() == 1);
    f.table.expect_strangers(9);  // another one, that has lapsed since
    f.table.grant(kC, kF, Lease::write);
    CHECK(!f.table.stranger_may_hold(kF));
    f.table.give_back(kC, kF, 0);
    CHECK(f.table.stranger_may_hold(kF));
}

TEST_CASE("whoever only looks joins a recall, and is content with what the holder shows") {
    Claims f;
    f.table.grant(kA, kF, Lease::write);
    f.claim(kB, Claim::flush);
    uint64_t seen = 0;
    f.table.look(kC, kF, 0, [&](const wire::AttrT* shown) { seen = shown ? shown->size : 1; });
    REQUIRE(f.sent.size() == 2);
    CHECK(f.sent[1].number == f.sent[0].number);
    CHECK(f.sent[1].look > f.sent[0].number);
    wire::AttrT attr;
    attr.ino = kF.value;
    attr.size = 7;
    f.table.show(kA, f.sent[1].look, attr, 0);
    CHECK(seen == 7);
    CHECK(f.answered == 0);  // he wants the data
    CHECK(f.table.pending().size() == 1);
    f.table.look(kC, kF, 0, [&](const wire::AttrT* shown) { seen = shown ? shown->size : 1; });
    f.table.acknowledge(kA, kF, f.sent[0].number, 0);
    CHECK(f.answered == 1);
    CHECK(seen == 7);  // something may have been written since that flush began
    REQUIRE(f.sent.size() == 4);
    f.table.acknowledge(kA, kF, f.sent[3].number, 0);
    CHECK(seen == 1);
}

TEST_CASE("a holder that answers is heard, also while others have asked anew") {
    Claims f;
    f.table.grant(kA, kF, Lease::write);
    SUBCASE("looks") {
        f.table.look(kB, kF, 10, [](const wire::AttrT*) {});
        f.table.look(kC, kF, 20, [](const wire::AttrT*) {});
        wire::AttrT attr;
        attr.ino = kF.value;
        f.table.show(kA, f.sent[0].look, attr, 30);
    }
    SUBCASE("flushes") {
        f.claim(kB, Claim::flush);
        f.claim(kC, Claim::flush);
        f.table.acknowledge(kA, kF, f.sent[0].number, 30);
    }
    REQUIRE(f.table.pending().size() == 1);
    CHECK(f.table.pending()[0].heard == 30);
}

TEST_CASE("a claim against many readers is answered with the last that is not cut off") {
    constexpr uint64_t kReaders = 6;
    Claims f;
    for (uint64_t i = 0; i < kReaders; ++i) f.table.grant(SessionId{100 + i}, kF, Lease::read);
    f.claim(kA, Claim::change);
    CHECK(f.sent.size() == kReaders);
    f.table.cut_off(SessionId{100}, 0);
    f.table.cut_off(SessionId{101}, 0);
    for (uint64_t i = 2; i < kReaders; ++i) {
        CHECK(f.answered == 0);
        f.table.give_back(SessionId{100 + i}, kF, 0);
    }
    CHECK(f.answered == 1);
}

TEST_CASE("readers that give a lease back do not each cost a look at all claims") {
    constexpr uint64_t kReaders = 2'000;
    Claims f;
    for (uint64_t i = 0; i < kReaders; ++i) f.table.grant(SessionId{100 + i}, kF, Lease::read);
    uint64_t looks = 0;
    const auto needed = [&looks] { return ++looks, ChunkSpan{}; };
    for (const SessionId writer : {kA, kB})
        f.table.claim_chunks(writer, kF, needed, 0, [&] { ++f.answered; });
    for (uint64_t i = 0; i < kReaders; ++i) f.table.give_back(SessionId{100 + i}, kF, 0);
    CHECK(f.answered == 2);
    CHECK(looks < 50);
}

TEST_CASE("files that nobody asks for cost nothing when recalls are looked through") {
    Claims f;
    for (uint64_t ino = 1; ino <= 100'000; ++ino) f.table.add_opener(kA, InodeId{ino}, false);
    const std::clock_t begun = std::clock();
    for (int tick = 0; tick < 100; ++tick) {
        f.table.resend(tick, 0);
        CHECK(f.table.pending().empty());
    }
    CHECK(std::clock() - begun < CLOCKS_PER_SEC / 2);
}

// SPDX-License-Identifier: Apache-2.0
#include "fuse/nodes/second_tries.h"

#include <doctest/doctest.h>

#include "tests/unit/fake_loop.h"

namespace lumeofs::fusefs {

TEST_CASE("a thread's next question says whether the kernel has moved the directory") {
    FakeLoop loop;
    KnownNodes known(loop, 0);
    SecondTries tries(loop, known);
    constexpr pid_t kThread = 7, kOther = 8;
    const Place root{InodeId{1}, ""}, itself{InodeId{5}, ""};
    const Place place{InodeId{2}, "d"};
    const auto wait = [&loop](Nanos time) {
        loop.after(time, [] {});
        loop.step();
    };
    client::Attr dir;
    dir.ino = InodeId{5};
    dir.mode = 0040755;
    known.named(dir, {root.parent, "d"});
    known.named(dir, place);
    tries.first(kThread, dir.ino, place);
    CHECK(!tries.missed(kOther, root));
    CHECK(!tries.missed(kThread, place));
    CHECK(!tries.is_second(kThread));

    SUBCASE("it has") {
        CHECK(!tries.missed(kThread, itself));
        CHECK(known.place_of(dir.ino) == place);
    }
    SUBCASE("it has not: the second try waits, once") {
        wait(2 * kSecond);  // the host is overloaded
        CHECK(tries.missed(kThread, root) == dir.ino);
        CHECK(!tries.missed(kThread, root));
        CHECK(tries.is_second(kThread));
        CHECK(!tries.is_second(kOther));
        SUBCASE("it gets there") { tries.missed(kThread, itself); }
        SUBCASE("it waits long for a lock, and then for the answer") {
            wait(10 * kSecond);
            CHECK(!tries.missed(kThread, place));
            CHECK(tries.is_second(kThread));
            tries.ends_soon(kThread);
            wait(10 * kSecond);
            tries.first(kOther, dir.ino, place);
            CHECK(tries.is_second(kThread));
            tries.missed(kThread, root);
        }
        SUBCASE("it passes a stand-in") {
            tries.missed(kThread, {known.add_stand_in(dir.ino, place), ""});
            CHECK(tries.is_second(kThread));
            wait(SecondTries::kCallEndMax);
            tries.missed(kThread, root);
        }
        SUBCASE("it fails too, and the thread looks at the directory by its handle") {
            tries.first(kThread, dir.ino, place);
            CHECK(!tries.missed(kThread, itself));
        }
        CHECK(known.is_elsewhere(dir, place));
    }
    CHECK(!tries.is_second(kThread));
    CHECK(!tries.missed(kThread, root));
}

TEST_CASE("a try that fails at a sure place shows that a slow thread has moved the directory") {
    FakeLoop loop;
    KnownNodes known(loop, 0);
    SecondTries tries(loop, known);
    constexpr pid_t kThread = 7;
    const Place root{InodeId{1}, ""}, itself{InodeId{5}, ""}, place{InodeId{2}, "d"};
    client::Attr dir;
    dir.ino = InodeId{5};
    dir.mode = 0040755;
    known.named(dir, {root.parent, "d"});
    known.named(dir, place);
    REQUIRE(known.arrived(dir.ino, place));
    REQUIRE(known.has_moved_lately(dir.ino));

    tries.watch(kThread, dir.ino, place);
    CHECK(!tries.missed(kThread, itself));
    CHECK(!known.is_elsewhere(dir, place));

    tries.watch(kThread, dir.ino, place);
    CHECK(tries.missed(kThread, root) == dir.ino);
    CHECK(known.is_elsewhere(dir, place));
    tries.watch(kThread, InodeId{6}, {InodeId{2}, "other"});
    CHECK(tries.is_second(kThread));

    loop.after(KnownNodes::kRest, [] {});
    loop.step();
    known.named(dir, place);  // doubt alone does not prolong the watch
    CHECK(!known.has_moved_lately(dir.ino));
}

}  // namespace lumeofs::fusefs

// SPDX-License-Identifier: Apache-2.0
// The changes of a replaced site against those of the one that serves.
#include "mirror/conflicts.h"

#include <doctest/doctest.h>
#include <fmt/format.h>

namespace lumeofs::mirror {
namespace {

constexpr InodeId kDir{2}, kInner{3}, kOne{4}, kTwo{5}, kNew{6};

struct Split {
    // "remove 4", and with a "!" if it is in conflict.
    std::string weighed() {
        constexpr const char* kKinds[] = {"remove", "make", "move", "link", "edit"};
        std::vector<std::string> words;
        for (const Item& item : weigh(
                 lost,
                 since,
                 taken,
                 [this](const Name& name) {
                     CHECK(!name.name.empty());
                     return there[name];
                 },
                 failed_edits))
            words.push_back(fmt::format(
                "{} {}{}", kKinds[item.kind], item.ino.value, item.conflict.empty() ? "" : "!"));
        return fmt::format("{}", fmt::join(words, ", "));
    }
    Changes lost, since;
    Taken taken;
    std::set<InodeId> failed_edits;
    const Name one{kDir, "one"}, two{kDir, "two"}, three{kDir, "three"};
    std::map<Name, InodeId> there = {{one, kOne}, {two, kTwo}};
};

}  // namespace

TEST_CASE_FIXTURE(Split, "conflicts: logs that were rotated are moved from the end") {
    lost.removed = {{one, kOne}, {two, kTwo}};
    lost.added = {{one, kNew}, {two, kOne}, {three, kTwo}};
    lost.made = {kNew};
    CHECK(weighed() == "move 5, move 4, make 6");
    there[three] = InodeId{99};
    CHECK(weighed() == "move 4!, move 5!, make 6!");
}

TEST_CASE_FIXTURE(Split,
                  "conflicts: swapped names are exchanged, unless the other site interferes") {
    lost.removed = {{one, kOne}, {two, kTwo}};
    lost.added = {{one, kTwo}, {two, kOne}};
    CHECK(weighed() == "move 4, move 5");
    since.edited = {kTwo};
    CHECK(weighed() == "move 5!, move 4!");
    since.edited = {};
    there[two] = InodeId{99};
    CHECK(weighed() == "move 5!, move 4!");
}

TEST_CASE_FIXTURE(Split, "conflicts: a file that an editor has replaced") {
    lost.removed = {{one, kOne}};
    lost.added = {{one, kNew}};
    lost.made = {kNew};
    CHECK(weighed() == "remove 4, make 6");
    since.edited = {kOne};
    CHECK(weighed() == "remove 4!, make 6!");
    since = {
        .made = {}, .gone = {kOne}, .edited = {}, .directories = {}, .removed = {}, .added = {}};
    there[one] = InodeId{99};
    CHECK(weighed() == "make 6!");
}

TEST_CASE_FIXTURE(Split, "conflicts: directories go from the inside, unless something stays") {
    const Name outer{kRootInode, "outer"}, inner{kDir, "inner"}, deep{kInner, "deep"};
    there = lost.removed = {{outer, kDir}, {inner, kInner}, {deep, kOne}};
    lost.directories = {kDir, kInner};
    CHECK(weighed() == "remove 4, remove 3, remove 2");
    since.edited = {kOne};
    CHECK(weighed() == "remove 4!, remove 3!, remove 2!");
}

TEST_CASE_FIXTURE(Split, "conflicts: a name that both sites have does not vanish") {
    lost.removed = {{one, kOne}, {two, kTwo}};
    lost.added = {{one, kTwo}};
    CHECK(weighed() == "remove 4, move 5");
    there.erase(two);
    CHECK(weighed() == "remove 4!, move 5!");
}

TEST_CASE_FIXTURE(Split, "conflicts: a rewritten file gets a name only with its contents") {
    lost.edited = {kTwo};
    std::string clean, blocked;
    SUBCASE("renamed over another") {
        lost.removed = {{one, kOne}, {two, kTwo}};
        lost.added = {{one, kTwo}};
        clean = "remove 4, move 5", blocked = "remove 4!, move 5!";
    }
    SUBCASE("renamed to a free name") {
        lost.removed = {{two, kTwo}};
        lost.added = {{three, kTwo}};
        clean = "move 5", blocked = "move 5!";
    }
    SUBCASE("linked in place of another") {
        lost.removed = {{one, kOne}};
        lost.added = {{one, kTwo}};
        clean = "remove 4, link 5", blocked = "remove 4!, link 5!";
    }
    SUBCASE("exchanged") {
        lost.removed = {{one, kOne}, {two, kTwo}};
        lost.added = {{one, kTwo}, {two, kOne}};
        clean = "move 4, move 5", blocked = "move 5!, move 4!";
    }
    CHECK(weighed() == "edit 5, " + clean);
    failed_edits = {kTwo};
    CHECK(weighed() == blocked);
    failed_edits = {};
    since.edited = {kTwo};
    CHECK(weighed() == "edit 5!, " + blocked);
    since.edited = {};
    taken.items = {{kTwo, {}}};  // an earlier run has made that change
    CHECK(weighed() == clean);
}

TEST_CASE_FIXTURE(Split, "conflicts: a directory whose replacement is in conflict is not emptied") {
    const Name inner{kOne, "inner"}, deep{kInner, "deep"};
    there = lost.removed = {{one, kOne}, {inner, kInner}, {deep, kNew}, {two, kTwo}};
    lost.added = {{one, kTwo}};
    lost.directories = {kOne, kInner, kTwo};
    CHECK(weighed() == "remove 6, remove 3, remove 4, move 5");
    there.erase(two);
    CHECK(weighed() == "remove 6!, move 5!, remove 3!, remove 4!");
}

TEST_CASE_FIXTURE(Split, "conflicts: a directory that the other site renamed is not emptied") {
    const Name inner{kOne, "inner"}, deep{kInner, "deep"};
    there = lost.removed = {{one, kOne}, {inner, kInner}, {deep, kTwo}};
    lost.directories = {kOne, kInner};
    there.erase(one);
    there[three] = kOne;
    CHECK(weighed() == "remove 5!, remove 4!, remove 3!");
}

TEST_CASE_FIXTURE(Split, "conflicts: a directory that cannot make way keeps all its files") {
    there = lost.removed = {{one, kOne}, {{kOne, "old"}, kInner}, {two, kTwo}};
    lost.added = {{one, kTwo}};
    lost.directories = {kOne, kTwo};
    since.added = {{{kOne, "new"}, kNew}};
    CHECK(weighed() == "remove 3!, move 5!, remove 4!");
    lost.removed.erase(two);
    lost.made = {kTwo};
    CHECK(weighed() == "remove 3!, make 5!, remove 4!");
}

TEST_CASE_FIXTURE(Split, "conflicts: a file that the other site rewrote replaces nothing") {
    lost.removed = {{one, kOne}, {two, kTwo}};
    lost.added = {{one, kTwo}};
    since.edited = {kTwo};
    CHECK(weighed() == "remove 4!, move 5!");
}

TEST_CASE_FIXTURE(Split, "conflicts: a directory is made where another one was") {
    lost.removed = {{one, kOne}};
    lost.added = {{one, kNew}};
    lost.made = {kNew};
    lost.directories = {kOne, kNew};
    CHECK(weighed() == "remove 4, make 6");
    lost.added.push_back({three, kOne});
    CHECK(weighed() == "move 4, make 6");
    lost.directories = {};
    since.edited = {kOne};
    CHECK(weighed() == "move 4!, make 6!");
}

TEST_CASE_FIXTURE(Split, "conflicts: a second run goes on behind the first, and undoes nothing") {
    const Name fresh{kDir, "fresh"}, inside{kInner, "inside"}, linked{kInner, "linked"};
    lost.added = {{fresh, kInner}, {inside, kNew}, {linked, kNew}};
    lost.made = {kInner, kNew};
    lost.directories = {kInner};
    lost.edited = {kOne};
    CHECK(weighed() == "make 3, make 6, link 6, edit 4");
    taken = {{{kInner, fresh}, {kNew, inside}, {kOne, {}}},
             {{kInner, InodeId{98}}, {kNew, InodeId{99}}}};
    since.edited = {kOne};
    CHECK(weighed() == "link 6");
    there[linked] = InodeId{97};
    CHECK(weighed() == "link 6!");
}

}  // namespace lumeofs::mirror

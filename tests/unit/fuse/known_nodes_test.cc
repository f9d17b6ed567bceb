// SPDX-License-Identifier: Apache-2.0
#include "fuse/nodes/known_nodes.h"

#include <doctest/doctest.h>

#include "tests/unit/fake_loop.h"

namespace lumeofs::fusefs {
namespace {

client::Attr attr_of(uint64_t ino, uint32_t mode) {
    client::Attr attr;
    attr.ino = InodeId{ino};
    attr.mode = mode;
    attr.nlink = 2;
    return attr;
}

}  // namespace

TEST_CASE("a generation ends with the removed node, unless the directory has returned") {
    FakeLoop loop;
    KnownNodes nodes(loop, 0);
    uint32_t recorded = 0;
    nodes.generations().watch([&](InodeId, uint32_t generation) { recorded = generation; });
    const client::Attr attr = attr_of(5, S_IFDIR);
    const Place place{kRootInode, "d"};
    for (const bool returns : {false, true}) {
        nodes.named(attr, place);
        nodes.retire(place);
        CHECK(recorded == 1);
        if (returns) nodes.named(attr, place);
        nodes.forget(attr.ino, 9);  // with the lookups of a crashed client
        CHECK(nodes.generation(attr.ino) == (returns ? 1 : 0));
        CHECK(recorded == nodes.generation(attr.ino));
    }
}

TEST_CASE("a removed directory looks as it did last, without links, until the kernel forgets it") {
    FakeLoop loop;
    KnownNodes dirs(loop, 0);
    dirs.seen(attr_of(5, 0040755));  // the kernel has no node of it
    CHECK(!dirs.removed(InodeId{5}));
    dirs.named(attr_of(5, 0040755), {InodeId{1}, "d"});
    dirs.named(attr_of(5, 0040755), {InodeId{1}, "d"});
    dirs.named(attr_of(6, 0100644), {InodeId{1}, "f"});
    dirs.seen(attr_of(5, 0040700));
    REQUIRE(dirs.removed(InodeId{5}));
    CHECK(dirs.removed(InodeId{5})->mode == 0040700);
    CHECK(dirs.removed(InodeId{5})->nlink == 0);
    CHECK(!dirs.removed(InodeId{6}));  // files are the client's matter
    dirs.forget(InodeId{6}, 1);
    dirs.forget(InodeId{5}, 1);
    CHECK(dirs.removed(InodeId{5}));
    dirs.forget(InodeId{5}, 1);
    CHECK(dirs.size() == 0);
}

TEST_CASE("a rename of this mount takes the place of a directory along") {
    FakeLoop loop;
    KnownNodes dirs(loop, 0);
    const Place a{InodeId{1}, "a"}, b{InodeId{1}, "b"};
    dirs.named(attr_of(5, 0040755), a);
    dirs.named(attr_of(6, 0040755), b);
    dirs.renamed(a, b, true);
    CHECK(dirs.place_of(InodeId{5}).value().name == "b");
    CHECK(dirs.place_of(InodeId{6}).value().name == "a");
    dirs.renamed(a, b, false);
    CHECK(dirs.place_of(InodeId{6}).value().name == "b");
    CHECK(!dirs.place_of(InodeId{5}));
}

TEST_CASE("a removed FIFO looks as it did last") {
    FakeLoop loop;
    KnownNodes nodes(loop, 0);
    nodes.named(attr_of(5, 0010600), {InodeId{1}, "p"});
    CHECK(!nodes.is_elsewhere(attr_of(5, 0010600), {InodeId{2}, "link"}));
    REQUIRE(nodes.removed(InodeId{5}));
    CHECK(nodes.removed(InodeId{5})->nlink == 0);
}

TEST_CASE("the way up from a handle moves no directory") {
    FakeLoop loop;
    KnownNodes nodes(loop, 0);
    const auto dir = attr_of(5, 0040755);
    nodes.named(dir, {InodeId{6}, ".."});
    CHECK(!nodes.is_elsewhere(dir, {InodeId{1}, "d"}));
    nodes.named(dir, {InodeId{1}, "d"});
    CHECK(!nodes.is_elsewhere(dir, {InodeId{5}, "."}));
}

TEST_CASE("a directory that others have moved is where the kernel was told last") {
    FakeLoop loop;
    KnownNodes dirs(loop, 0);
    const auto dir = attr_of(5, 0040755);
    const Place old{InodeId{1}, "d"}, other{InodeId{2}, "d"};
    CHECK(!dirs.is_elsewhere(dir, other));
    dirs.named(dir, old);
    CHECK(!dirs.is_elsewhere(dir, old));
    CHECK(!dirs.is_elsewhere(dir, {InodeId{1}, "e"}));  // the same parent needs no other lock
    CHECK(dirs.is_elsewhere(dir, other));
    SUBCASE("the kernel has dropped the name") { dirs.left(old); }
    SUBCASE("something else is there now") { dirs.named(attr_of(7, 0040755), old); }
    SUBCASE("a file is there now") { dirs.named(attr_of(8, 0100644), old); }
    CHECK(!dirs.place_of(dir.ino));
    CHECK(dirs.is_elsewhere(dir, other));  // a program may stand in it
    CHECK(dirs.is_elsewhere(dir, old));    // a rename here may have taken it along
    dirs.forget(dir.ino, 1);
    CHECK(!dirs.is_elsewhere(dir, other));
}

TEST_CASE("a directory keeps its old place while the kernel may have failed to move it") {
    FakeLoop loop;
    KnownNodes dirs(loop, 0);
    const auto dir = attr_of(5, 0040755);
    const Place old{InodeId{1}, "d"}, other{InodeId{2}, "d"}, third{InodeId{3}, "d"};
    dirs.named(dir, old);
    dirs.named(dir, other);
    CHECK(dirs.place_of(dir.ino) == old);
    CHECK(dirs.is_elsewhere(dir, other));
    CHECK(dirs.is_elsewhere(dir, old));  // or it has not failed, and the directory is back
    CHECK(dirs.arrived(dir.ino, other));
    CHECK(dirs.place_of(dir.ino) == other);
    CHECK(!dirs.is_elsewhere(dir, other));

    for (int moves = 1; moves < KnownNodes::kRestlessMoves; ++moves) {
        CHECK(dirs.arrived(dir.ino, moves % 2 == 0 ? old : other));
        dirs.may_be_at(dir.ino, third);  // no move
        CHECK(dirs.arrived(dir.ino, third));
        CHECK(!dirs.is_elsewhere(dir, third));
        dirs.named(dir, moves % 2 == 0 ? other : old);
    }
    dirs.named(dir, third);
    CHECK(!dirs.arrived(dir.ino, other));
    CHECK(dirs.arrived(dir.ino, third));
    CHECK(dirs.place_of(dir.ino) == third);
    CHECK(dirs.is_elsewhere(dir, third));
    loop.after(KnownNodes::kRest, [] {});
    loop.step();
    CHECK(dirs.arrived(dir.ino, third));
    CHECK(!dirs.is_elsewhere(dir, third));
}

TEST_CASE("each stand-in has a number of its own, until the kernel forgets it") {
    FakeLoop loop;
    KnownNodes nodes(loop, 0);
    const InodeId directory{make_id(1'023, 63, 5)};
    nodes.named(attr_of(directory.value, 0040755), {InodeId{2}, "d"});
    const InodeId one = nodes.add_stand_in(directory, {InodeId{1}, "d"});
    CHECK(nodes.add_stand_in(directory, {InodeId{1}, "d"}) != one);
    CHECK(nodes.inode_of(one) == directory);
    CHECK(!KnownNodes::is_stand_in(directory));
    nodes.forget(one, 1);
    CHECK(nodes.inode_of(one) != directory);
    CHECK(nodes.stood_in_at({InodeId{1}, "d"}) == std::vector{directory});
}

}  // namespace lumeofs::fusefs

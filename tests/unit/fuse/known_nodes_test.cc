// SPDX-License-Identifier: Apache-2.0
#include "fuse/known_nodes.h"

#include <doctest/doctest.h>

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

TEST_CASE("a removed directory looks as it did last, without links, until the kernel forgets it") {
    KnownNodes dirs;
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
    KnownNodes dirs;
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
    KnownNodes nodes;
    nodes.named(attr_of(5, 0010600), {InodeId{1}, "p"});
    CHECK(!nodes.elsewhere(attr_of(5, 0010600), {InodeId{2}, "link"}));
    REQUIRE(nodes.removed(InodeId{5}));
    CHECK(nodes.removed(InodeId{5})->nlink == 0);
}

TEST_CASE("the way up from a handle moves no directory") {
    KnownNodes nodes;
    const auto dir = attr_of(5, 0040755);
    nodes.named(dir, {InodeId{6}, ".."});
    CHECK(!nodes.elsewhere(dir, {InodeId{1}, "d"}));
    nodes.named(dir, {InodeId{1}, "d"});
    CHECK(!nodes.elsewhere(dir, {InodeId{5}, "."}));
}

TEST_CASE("a directory that others have moved is where the kernel was told last") {
    KnownNodes dirs;
    const auto dir = attr_of(5, 0040755);
    const Place old{InodeId{1}, "d"}, other{InodeId{2}, "d"};
    CHECK(!dirs.elsewhere(dir, other));
    dirs.named(dir, old);
    CHECK(!dirs.elsewhere(dir, old));
    CHECK(!dirs.elsewhere(dir, {InodeId{1}, "e"}));  // the same parent: no lock that could be taken
    REQUIRE(dirs.elsewhere(dir, other));
    CHECK(dirs.elsewhere(dir, other)->name == "d");
    SUBCASE("the kernel has moved it itself") { dirs.left(old); }
    SUBCASE("something else is there now") { dirs.named(attr_of(7, 0040755), old); }
    SUBCASE("a file is there now") { dirs.named(attr_of(8, 0100644), old); }
    REQUIRE(dirs.elsewhere(dir, other));  // a walk may hold on to it
    CHECK(dirs.elsewhere(dir, other)->name.empty());
}

TEST_CASE("a directory keeps its old place while the kernel may have failed to move it") {
    KnownNodes dirs;
    const auto dir = attr_of(5, 0040755);
    const Place old{InodeId{1}, "d"}, other{InodeId{2}, "d"};
    dirs.named(dir, old);
    dirs.named(dir, other, Arrival::doubtful);
    CHECK(dirs.elsewhere(dir, other) == old);
    CHECK(dirs.elsewhere(dir, old) == other);  // or it has, and the directory is back
    dirs.arrived(dir.ino);
    CHECK(dirs.place_of(dir.ino) == other);
}

TEST_CASE("a directory is nowhere else once the kernel has forgotten it, or was told") {
    KnownNodes dirs;
    const auto dir = attr_of(5, 0040755);
    const Place other{InodeId{2}, "d"};
    dirs.named(dir, {InodeId{1}, "d"});
    const uint64_t named = dirs.last_named(dir.ino);
    SUBCASE("forgotten") { dirs.forget(dir.ino, 1); }
    SUBCASE("told") { dirs.named(dir, other); }
    CHECK(!dirs.elsewhere(dir, other));
    CHECK(dirs.last_named(dir.ino) != named);
}

}  // namespace lumeofs::fusefs

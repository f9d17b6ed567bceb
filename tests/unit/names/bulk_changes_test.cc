// SPDX-License-Identifier: Apache-2.0
// With `sole_writer`, changes to existing trees are batched, also after another host has read them.
#include "tests/unit/client/namer.h"

namespace lumeofs::client_test {
namespace {

struct ExistingTree {
    explicit ExistingTree(int directories, int files_in_each) {
        for (int d = 0; d < directories; ++d) {
            dirs.push_back(maker.mkdir(kRootInode, std::to_string(d))->ino);
            for (int f = 0; f < files_in_each; ++f)
                files.push_back(*maker.file(dirs.back(), std::to_string(f), 10));
        }
        cluster.run_for(10 * kSecond);
    }
    // Returns the commits that it took.
    uint64_t chgrp(Namer& namer) {
        const uint64_t before = cluster.traffic.mutations;
        for (const InodeId ino : files) REQUIRE(namer.set_mode(ino, 0660, 9).is_ok());
        return cluster.traffic.mutations - before;
    }

    Cluster cluster;
    Namer maker{cluster, 1};  // keeps its read leases
    std::vector<InodeId> dirs, files;
};

}  // namespace

TEST_CASE("bulk: attribute changes in existing directories are batched only with sole_writer") {
    ExistingTree tree(3, 50);
    Namer sole(tree.cluster, 2), plain(tree.cluster, 3, default_mount());
    SUBCASE("sole_writer") { CHECK(tree.chgrp(sole) <= 15); }
    SUBCASE("default") { CHECK(tree.chgrp(plain) == 150); }
    for (const InodeId ino : tree.files) REQUIRE(tree.maker.getattr(ino)->gid == 9);
}

TEST_CASE("bulk: the batching continues beyond the first page of a directory") {
    ExistingTree tree(1, 700);
    Namer sole(tree.cluster, 2);
    CHECK(tree.chgrp(sole) <= 30);
    CHECK(tree.maker.getattr(tree.files.back())->gid == 9);
}

TEST_CASE("bulk: files that another host has read are removed in batches, and an open one stays") {
    ExistingTree tree(3, 50);
    Namer sole(tree.cluster, 2);
    for (const InodeId ino : tree.files)
        REQUIRE(tree.maker.close(tree.maker.open(ino, 0)->handle).is_ok());
    const HandleId open = tree.maker.open(tree.files[70], 0)->handle;
    const uint64_t before = tree.cluster.traffic.mutations;
    for (const InodeId dir : tree.dirs) {
        for (const auto& entry : sole.list(dir)) REQUIRE(sole.unlink(dir, entry.first).is_ok());
    }
    CHECK(tree.cluster.traffic.mutations - before <= 20);
    for (const InodeId dir : tree.dirs) CHECK(tree.maker.find(dir, "7").code() == Errc::noent);
    CHECK(*tree.maker.read(open, 0, 10) == pattern(10, 10));
}

TEST_CASE("bulk: an rmdir that waits for another host keeps the parent cached, unless it changes") {
    ExistingTree tree(2, 0);
    Task followed;
    ClientOptions options = default_mount();
    options.follow = [&](const DirectoryNews& news) { followed = news.followed; };
    Namer sole(tree.cluster, 2), other(tree.cluster, 3, options);
    REQUIRE(other.find(kRootInode, "0").is_ok());
    REQUIRE(sole.list(kRootInode).size() == 2);
    bool is_removed = false;
    sole.vfs->rmdir({}, kRootInode, "0", [&](const Status& got) { is_removed = got.is_ok(); });
    tree.cluster.run_for(100 * kMillisecond);
    REQUIRE(bool(followed));
    bool is_recreated = false;
    SUBCASE("unchanged") {}
    SUBCASE("recreated") { REQUIRE((is_recreated = other.mkdir(kRootInode, "0").is_ok())); }
    REQUIRE(!is_removed);
    other.loop.post(followed);
    tree.cluster.run_for(100 * kMillisecond);
    REQUIRE(is_removed);
    const uint64_t before = tree.cluster.traffic.queries;
    CHECK(sole.find(kRootInode, "0").is_ok() == is_recreated);
    CHECK((tree.cluster.traffic.queries > before) == is_recreated);
}

TEST_CASE("bulk: a silent reader of one file hardly delays changes of the others") {
    ExistingTree tree(1, 50);
    Namer sole(tree.cluster, 2), silent(tree.cluster, 3);
    REQUIRE(silent.getattr(tree.files.back()).is_ok());
    tree.files.pop_back();
    silent.cut_off();
    const Nanos began = tree.cluster.now();
    CHECK(tree.chgrp(sole) <= 10);
    CHECK(tree.cluster.now() - began < kSecond);
}

}  // namespace lumeofs::client_test

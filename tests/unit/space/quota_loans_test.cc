// SPDX-License-Identifier: Apache-2.0
// Private directories below quotas: their cost in requests, and that limits stay exact (I22).
#include "metad/namespace/state_machine.h"
#include "metad/server.h"
#include "tests/support/world/cluster.h"
#include "tests/unit/client/namer.h"

namespace lumeofs::client_test {
namespace {

struct LendingCluster {
    LendingCluster() {
        for (Namer* mount : {&a, &b}) mount->caller.uid = 1000, mount->caller.gid = 50;
    }

    // `owner` is empty for the quota of `top`.
    void limit(const std::string& what, const std::string& value) {
        const Bytes text(value.begin(), value.end());
        REQUIRE(
            root.set_xattr(owner.empty() ? top : kRootInode, "lumeofs.quota." + owner + what, text)
                .is_ok());
    }
    void for_each_kind() {
        SUBCASE("directory") {}
        SUBCASE("user") { owner = "user.1000."; }
        SUBCASE("group") { owner = "group.50."; }
    }
    InodeId fresh(Namer& mount) { return mount.mkdir(top, std::to_string(++names))->ino; }
    // Returns how many files were created and written before the first Errc::dquot.
    uint64_t fill(Namer& mount, InodeId dir, uint64_t most, uint64_t size = 0) {
        for (uint64_t count = 0; count < most; ++count) {
            const Result<Opened> file = mount.create_in(dir, std::to_string(++names));
            Errc code = file.code();
            if (file && size != 0) code = mount.write(file->handle, 0, Bytes(size, 1)).code();
            if (file) REQUIRE(mount.close(file->handle).is_ok());
            if (code == Errc::dquot) return count;
            REQUIRE(code == Errc::ok);
        }
        return most;
    }
    uint64_t requests(Namer& mount, const Task& work) {
        const uint64_t before = cluster.traffic.to_metads();
        work();
        REQUIRE(mount.sync_all().is_ok());
        cluster.run_for(kSecond / 2);
        return cluster.traffic.to_metads() - before;
    }
    metad::Sums used() { return cluster.leading().state().sums_below(top); }
    size_t loans() { return cluster.leading().state().quota_loans(top).size(); }

    Cluster cluster{1, 3};
    Namer a{cluster, 1, default_mount()}, b{cluster, 2, default_mount()};
    Namer root{cluster, 3, deferring(false)};
    const InodeId top = root.mkdir(kRootInode, "top", 0777)->ino;
    std::string owner;
    uint64_t names = 0;
};

TEST_CASE_FIXTURE(LendingCluster, "quota loans: a roomy quota costs no request per file") {
    for_each_kind();
    const Task work = [&] {
        const InodeId dir = a.mkdir(fresh(a), "below")->ino;
        REQUIRE(fill(a, dir, 40, 100) == 40);
        for (uint64_t i = 0; i < 40; ++i) REQUIRE(a.unlink(dir, std::to_string(names - i)).is_ok());
    };
    const uint64_t plain = requests(a, work);
    limit("bytes", "1T");
    limit("inodes", "1M");
    CHECK(requests(a, work) <= plain + 3);
}

TEST_CASE_FIXTURE(LendingCluster, "quota loans: two mounts get exactly the inodes of the limit") {
    for_each_kind();
    limit("inodes", "120");
    const InodeId dir = fresh(a);
    REQUIRE(fill(a, dir, 5) == 5);
    REQUIRE(a.logged() > 0);
    CHECK(fill(b, fresh(b), 200) == 113);
    CHECK(fill(a, dir, 5) == 0);
    CHECK(used().inodes() == 120);
}

TEST_CASE_FIXTURE(LendingCluster, "quota loans: a loan ends when something needs its inodes") {
    const InodeId tree = b.mkdir(kRootInode, "tree")->ino;
    REQUIRE(fill(b, tree, 90) == 90);
    limit("inodes", "100:200");
    limit("grace", "1s");
    const InodeId dir = fresh(a);
    REQUIRE(fill(a, dir, 5) == 5);
    REQUIRE(loans() == 1);
    SUBCASE("a tree moves in, and the grace period expires") {
        REQUIRE(b.rename(kRootInode, "tree", top, "tree").is_ok());
        CHECK(loans() == 0);
        REQUIRE(fill(b, tree, 4) == 4);
        cluster.run_for(2 * kSecond);
        REQUIRE(root.mkdir(kRootInode, "advances the cluster's time").is_ok());
        CHECK(fill(a, dir, 5) == 0);
    }
    SUBCASE("the limit is lowered") {
        limit("inodes", "10");
        CHECK(fill(a, fresh(a), 20) == 3);
    }
    SUBCASE("it is not used") {
        cluster.run_for(7 * kSecond);
        CHECK(loans() == 0);
    }
}

TEST_CASE_FIXTURE(LendingCluster, "quota loans: logged files survive a new leader and an outage") {
    limit("inodes", "80");
    const InodeId dir = fresh(a);
    REQUIRE(fill(a, dir, 1) == 1);
    REQUIRE(a.sync_all().is_ok());
    a.cut_off();
    REQUIRE(fill(a, dir, 5) == 5);
    uint64_t excess = 0;
    SUBCASE("the borrower returns in time") {
        cluster.change_leader();
        CHECK(loans() == 1);
        a.join_again();
    }
    SUBCASE("the borrower forfeits its loan") { excess = 5; }
    CHECK(fill(root, top, 99) == 73 + excess);
    a.join_again();
    CHECK(a.sync_all().is_ok());
    CHECK(used().inodes() == 80 + excess);
    CHECK(fill(a, dir, 5) == 0);
}

TEST_CASE_FIXTURE(LendingCluster, "quota loans: a dead borrower holds no inodes") {
    for_each_kind();
    limit("inodes", "80");
    const InodeId dir = fresh(a);
    for (const char* name : {"first", "second"}) {
        REQUIRE(a.create_in(dir, name).is_ok());
        REQUIRE(a.unlink(dir, name).is_ok());
    }
    REQUIRE(a.logged() > 0);
    REQUIRE(a.sync_all().is_ok());
    a.cut_off();
    cluster.change_leader();
    cluster.run_for(kSessionTimeout + 5 * kSecond);
    CHECK(fill(b, top, 99) == 79);
}

TEST_CASE_FIXTURE(LendingCluster, "quota loans: logged files stay within a limit of bytes") {
    for_each_kind();
    limit("bytes", "100000");
    const InodeId dir = fresh(a), first = *a.file(dir, "first");
    REQUIRE(a.file(dir, "old", 10'000).is_ok());
    REQUIRE(fill(a, dir, 20, 1'000) == 20);
    REQUIRE(a.logged() > 0);
    cluster.run_for(kSecond / 2);
    CHECK(fill(a, dir, 20, 10'000) == 7);
    REQUIRE(a.unlink(dir, "old").is_ok());
    REQUIRE(a.file(dir, "new", 10'000).is_ok());
    REQUIRE(a.sync_all().is_ok());  // it is charged, and not released yet
    REQUIRE(a.unlink(dir, "new").is_ok());
    const HandleId handle = a.open(first)->handle;
    CHECK(a.punch(handle, 0, 0, 10'000).is_ok());
    CHECK(a.punch(handle, 0, 0, 10'001).code() == Errc::dquot);
    CHECK(used().bytes == 100'000);
}

TEST_CASE_FIXTURE(LendingCluster, "quota loans: the leader decides moves between quotas") {
    Namer sole(cluster, 4);
    sole.caller = a.caller;
    limit("bytes", "10");
    owner = "group.60.";
    limit("bytes", "10");
    const InodeId inside = fresh(sole), outside = sole.mkdir(kRootInode, "outside")->ino;
    REQUIRE(sole.file(inside, "small", 1).is_ok());
    const InodeId large = *sole.file(outside, "large", 100);
    const InodeId fitting = *sole.file(outside, "fitting", 9);
    REQUIRE(sole.logged() > 0);
    SUBCASE("rename") {
        CHECK(sole.rename(outside, "large", inside, "x").code() == Errc::dquot);
        CHECK(sole.rename(outside, "fitting", inside, "x").is_ok());
        CHECK(sole.sync_all().is_ok());
        CHECK(used().bytes == 10);
    }
    SUBCASE("chgrp") {
        CHECK(sole.set_mode(large, 0644, 60).code() == Errc::dquot);
        CHECK(sole.set_mode(fitting, 0644, 60).is_ok());
        CHECK(sole.sync_all().is_ok());
        CHECK(cluster.leading().state().inode(fitting).value().gid == 60);
    }
}

TEST_CASE_FIXTURE(LendingCluster, "quota loans: root unpacks a user's files from memory") {
    owner = "user.1000.";
    limit("bytes", "4000");
    a.caller = {};
    const InodeId dir = fresh(a);
    SetAttrs chown;
    chown.uid = 1000;
    const Task unpack = [&] {
        for (int i = 0; i < 41; ++i) {
            const Opened file = *a.create_in(dir, std::to_string(i));
            REQUIRE(a.set(file.attr.ino, chown).is_ok());
            CHECK(a.write(file.handle, 0, Bytes(100, 1)).code() ==
                  (i < 40 ? Errc::ok : Errc::dquot));
            REQUIRE(a.close(file.handle).is_ok());
        }
    };
    CHECK(requests(a, unpack) < 20);
}

TEST_CASE_FIXTURE(LendingCluster, "quota loans: a setgid directory borrows for its own group") {
    owner = "group.60.";
    REQUIRE(root.set_mode(top, 02777, 60).is_ok());
    limit("inodes", "80");
    CHECK(fill(a, fresh(a), 99) == 78);
}

TEST_CASE_FIXTURE(LendingCluster, "quota loans: the outer one of nested quotas counts too") {
    const InodeId inner = fresh(root);
    REQUIRE(root.set_xattr(inner, "lumeofs.quota.inodes", {'1', 'M'}).is_ok());
    limit("inodes", "80");
    limit("bytes", "1000");
    const InodeId dir = a.mkdir(inner, "d")->ino;
    CHECK(fill(a, dir, 99, 100) == 10);
    CHECK(fill(a, dir, 99) == 67);
}

}  // namespace
}  // namespace lumeofs::client_test
